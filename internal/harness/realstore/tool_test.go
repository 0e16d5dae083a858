//go:build unix

package realstore

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

// Clones with different pins share the cache, so only a binary that none has used lately is removed.
func TestDropUnused(t *testing.T) {
	t.Parallel()
	cache := t.TempDir()
	files := []struct {
		name   string
		unused time.Duration
		kept   bool
	}{
		{"minio-aaaa", keepUnused / 2, true},
		{"minio-bbbb", 2 * keepUnused, false},
		{"minio-client-cccc", 2 * keepUnused, true},
		{"minio.lock", 2 * keepUnused, true},
	}
	for _, f := range files {
		path := filepath.Join(cache, f.name)
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, time.Time{}, time.Now().Add(-f.unused)); err != nil {
			t.Fatal(err)
		}
	}
	if err := dropUnused(cache, "minio"); err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if _, err := os.Stat(filepath.Join(cache, f.name)); (err == nil) != f.kept {
			t.Errorf("%s: stat error %v, want kept=%v", f.name, err, f.kept)
		}
	}
}
