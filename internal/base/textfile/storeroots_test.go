package textfile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestUnmarkedUTF16IsRefused(t *testing.T) {
	path := filepath.Join(t.TempDir(), "wide.pem")
	if err := os.WriteFile(path, []byte("-\x00-\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := StoreRoots(path); !errors.Is(err, ErrEncoding) {
		t.Errorf("CA file: got %v, want ErrEncoding", err)
	}
}
