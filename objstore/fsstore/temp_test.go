package fsstore

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestAbandonedFilesAreRemoved(t *testing.T) {
	t.Parallel()
	for name, act := range map[string]func(*Driver) error{
		"first write": func(d *Driver) error { return create(d, "other", "x") },
		"delete":      func(d *Driver) error { _, err := d.Delete(t.Context(), []string{"other"}); return err },
		"sweep":       func(d *Driver) error { _, err := d.ListUploads(t.Context(), ""); return err },
	} {
		writer := prepare(t, t.TempDir(), "create")
		other, err := Open(writer.root, Options{})
		if err != nil {
			t.Fatal(err)
		}
		tmp, long := filepath.Join(writer.root, tmpDir), time.Now().Add(-2*leftoverAge)
		writer.at = func(step string) error { // its own file is in use meanwhile
			if step != "link" {
				return nil
			}
			for _, file := range []string{"put-crashed" + lockedSuffix, droppedPrefix + "1", "put-old", "put-released"} {
				write(t, filepath.Join(tmp, file), nil)
			}
			writer.at = func(string) error { return nil }
			if err := os.Chtimes(filepath.Join(tmp, "put-old"), long, long); err != nil {
				return err
			}
			return act(other)
		}
		if err := perform(writer, "create"); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if left, err := os.ReadDir(tmp); err != nil || len(left) != 1 || left[0].Name() != "put-released" {
			t.Errorf("%s left %v, want only the young file of an earlier release (%v)", name, left, err)
		}
	}
}
