package fsstore

import (
	"os"
	"path/filepath"
	"testing"
)

func TestASpareFileIsInvisibleAndThenLocked(t *testing.T) {
	t.Parallel()
	var s spare
	dir := t.TempDir()
	path := filepath.Join(dir, "temp")
	if s.create(dir); s.off {
		t.Skip("the file system has no unnamed files")
	}
	if entries, err := os.ReadDir(dir); err != nil || len(entries) > 0 {
		t.Fatal(entries, err)
	}
	f := s.take(dir, path)
	removeUnlocked(path)
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("a sweep removed a file in use: %v", err)
	}
	closeTemp(f)
	removeUnlocked(path)
	if _, err := os.Stat(path); err == nil {
		t.Fatal("a sweep left an abandoned file")
	}
}
