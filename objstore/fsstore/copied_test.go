package fsstore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline/objstore"
)

func TestCopyWithoutEmptyDirectoriesOpens(t *testing.T) {
	parent := t.TempDir()
	dir := filepath.Join(parent, "bucket")
	for _, key := range []string{"a/original", "a/copy"} {
		d, err := Open(dir, Options{Create: key == "a/original"})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := d.Put(t.Context(), key, strings.NewReader("x"), 1, objstore.PutOptions{IfNoneMatch: true}); err != nil {
			t.Fatal(err)
		}
		if _, err := d.Head(t.Context(), "a/original"); err != nil {
			t.Fatal(err)
		}
		for _, wrong := range []string{parent, filepath.Join(dir, "a")} {
			if _, err := Open(wrong, Options{}); !errors.Is(err, objstore.ErrNotFound) {
				t.Errorf("opening %s: %v", wrong, err)
			}
		}
		for _, name := range []string{tmpDir, uploadsDir, locksDir} {
			if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
				t.Fatal(err)
			}
		}
	}
}
