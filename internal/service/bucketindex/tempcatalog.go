package bucketindex

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/sqlite"
	"github.com/strandline/strandline/internal/service/node"
)

const (
	// catalogCacheBytes leaves most of the memory to the rebuild and to the rows in flight.
	catalogCacheBytes = 16 << 20

	tempDirPrefix = "strandline-index-"
	catalogFile   = "catalog.db"
)

// createTemporaryCatalog locks a new directory before it creates the catalog there.
func (x *Index) createTemporaryCatalog(ctx context.Context) (catalog.Catalog, error) {
	removeAbandoned()
	dir, err := os.MkdirTemp("", tempDirPrefix)
	if err != nil {
		return nil, fmt.Errorf("create a temporary catalog: %w; set TMPDIR to a writable directory", err)
	}
	x.Dir = dir
	x.OnClose(func() error { return os.RemoveAll(dir) })
	lock, err := node.OpenDirLock(dir)
	if err != nil {
		return nil, err
	}
	x.OnClose(lock.Release)
	_ = lock.TryExclusive() // on a file system without locks, removeAbandoned removes nothing
	db, err := sqlite.Open(ctx, sqlite.Options{Path: filepath.Join(dir, catalogFile), Create: true, CacheBytes: catalogCacheBytes})
	if err != nil {
		return nil, fmt.Errorf("create a temporary catalog: %w; set TMPDIR to a directory with free space", err)
	}
	return db, nil
}

// removeAbandoned deletes the catalogs of killed processes: those whose directory is not locked.
// It ignores errors, because the directories may be another user's.
func removeAbandoned() {
	entries, _ := os.ReadDir(os.TempDir())
	for _, e := range entries {
		if !e.IsDir() || !strings.HasPrefix(e.Name(), tempDirPrefix) {
			continue
		}
		dir := filepath.Join(os.TempDir(), e.Name())
		if _, err := os.Stat(filepath.Join(dir, catalogFile)); err != nil {
			continue // its creator may be about to lock it
		}
		lock, err := node.OpenDirLock(dir)
		if err != nil {
			continue
		}
		if lock.TryExclusive() == nil {
			_ = os.RemoveAll(dir)
		}
		_ = lock.Release()
	}
}
