package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/gofrs/flock"
)

const (
	tempDirPrefix   = "strandline-index-"
	tempCatalogFile = "catalog.db"
)

// TempDir is a private directory for a temporary catalog, which has stream names and password
// hashes. If its process is killed, the next NewTempDir deletes it.
type TempDir struct {
	Path string
	lock *flock.Flock
}

// NewTempDir must be followed by Close, unless it fails.
func NewTempDir() (TempDir, error) {
	removeAbandoned()
	dir, err := os.MkdirTemp("", tempDirPrefix)
	if err != nil {
		return TempDir{}, fmt.Errorf("create a temporary catalog: %w; set TMPDIR to a writable directory", err)
	}
	lock := DirLock(dir)
	_, _ = lock.TryLock() // on a file system without locks, removeAbandoned removes nothing
	return TempDir{dir, lock}, nil
}

// CatalogPath is where the catalog must be created.
func (d TempDir) CatalogPath() string { return filepath.Join(d.Path, tempCatalogFile) }

// Close deletes the directory.
func (d TempDir) Close() error { return errors.Join(os.RemoveAll(d.Path), d.lock.Unlock()) }

// removeAbandoned deletes the catalogs of killed processes: those whose directory is not locked.
// It ignores errors, because the directories may be another user's.
func removeAbandoned() {
	entries, _ := os.ReadDir(os.TempDir())
	for _, e := range entries {
		if !e.IsDir() || !strings.HasPrefix(e.Name(), tempDirPrefix) {
			continue
		}
		dir := filepath.Join(os.TempDir(), e.Name())
		if _, err := os.Stat(filepath.Join(dir, tempCatalogFile)); err != nil {
			continue // its creator may be about to lock it
		}
		lock := DirLock(dir)
		if abandoned, _ := lock.TryLock(); abandoned {
			_ = os.RemoveAll(dir)
			_ = lock.Unlock()
		}
	}
}
