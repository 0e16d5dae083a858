package tlsfiles

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/strandline/strandline/internal/base/textfile"
)

func TestUTF16FilesAreNamedAsSuch(t *testing.T) {
	path := filepath.Join(t.TempDir(), "wide.pem")
	if err := os.WriteFile(path, []byte("\xff\xfe-\x00-\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := CheckAuthorities(path); !errors.Is(err, textfile.ErrUTF16) {
		t.Errorf("CA file: got %v, want ErrUTF16", err)
	}
	if err := CheckPair(path, ""); !errors.Is(err, textfile.ErrUTF16) {
		t.Errorf("certificate: got %v, want ErrUTF16", err)
	}
	if err := CheckPair("", path); !errors.Is(err, textfile.ErrUTF16) {
		t.Errorf("key: got %v, want ErrUTF16", err)
	}
}
