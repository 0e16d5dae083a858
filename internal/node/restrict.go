package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/base/private"
)

// Names in the data directory that package volumes creates.
const (
	VolumeIDFile     = "volume-id"
	AuditorDirPrefix = ".strandline-auditor-"
)

// The bucket and the catalog in a data directory.
const (
	bucketDir   = "bucket"
	catalogFile = "catalog.db"
)

// RestrictFiles closes the data directory, the directory buckets and a SQLite catalog to other users.
// A server calls it once n is open, because only then are these paths known to hold a deployment.
// Files that belong to another user cannot be changed, and do not stop the server.
func (n *Node) RestrictFiles(c Config) {
	n.RestrictBuckets()
	if err := c.Complete(); err == nil && !IsPostgres(c.Catalog) { // Open has accepted c
		n.warnIfOpen(restrictCatalog(c.sqlitePath()))
	}
	if n.Dir != "" {
		n.warnIfOpen(private.RestrictDir(n.Dir, belongsToDataDir))
	}
}

func (n *Node) warnIfOpen(err error) {
	if err != nil {
		n.log().Warn("cannot close stored data to other users of this machine; have its owner run chmod o-rwx on it", "error", err)
	}
}

// RestrictBuckets closes the buckets that are directories to other users.
func (n *Node) RestrictBuckets() {
	for _, store := range n.Stores() {
		if dir, local := strings.CutPrefix(store.Name(), "file://"); local {
			n.warnIfOpen(private.RestrictDir(dir, belongsToBucket))
		}
	}
}

func restrictCatalog(path string) error {
	target, err := filepath.EvalSymlinks(path) // SQLite keeps its side files there
	if err != nil {
		return err
	}
	var errs []error
	for _, path := range slices.Compact([]string{path, target}) {
		dir, catalog := filepath.Split(path)
		entries, err := os.ReadDir(dir)
		errs = append(errs, err, private.Restrict(path))
		for _, entry := range entries {
			if belongsToCatalog(catalog, entry.Name()) {
				errs = append(errs, private.Restrict(filepath.Join(dir, entry.Name())))
			}
		}
	}
	return errors.Join(errs...)
}

// belongsToCatalog also recognises the catalogs that rebuilds have kept.
func belongsToCatalog(catalog, name string) bool {
	suffix, ok := strings.CutPrefix(name, catalog)
	isSideFile := slices.Contains([]string{"", "-wal", "-shm", "-journal", "-turnstile", "-writer", "-reserve"}, suffix)
	return ok && (isSideFile || strings.HasPrefix(suffix, keptFileInfix))
}

func belongsToDataDir(path string) bool {
	name := filepath.Base(path)
	return slices.Contains([]string{WriterDir, bucketDir, producersDir, VolumeIDFile}, name) ||
		belongsToCatalog(catalogFile, name) || strings.HasPrefix(name, lastUsedFile) || strings.HasPrefix(name, AuditorDirPrefix)
}

// belongsToBucket judges a directory by its first file: package fsstore ends each object's name with "@".
func belongsToBucket(path string) bool {
	if strings.HasPrefix(filepath.Base(path), "@") {
		return true
	}
	holdsObject := false
	err := filepath.WalkDir(path, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		holdsObject = strings.HasSuffix(entry.Name(), "@")
		return fs.SkipAll
	})
	return err == nil && holdsObject
}
