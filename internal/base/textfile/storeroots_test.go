package textfile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestUTF16FilesAreNamedAsSuch(t *testing.T) {
	path := filepath.Join(t.TempDir(), "wide.pem")
	if err := os.WriteFile(path, []byte("\xff\xfe-\x00-\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := StoreRoots(path); !errors.Is(err, ErrUTF16) {
		t.Errorf("CA file: got %v, want ErrUTF16", err)
	}
}
