package backup

import (
	"context"
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"

	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/objstore"
)

// FindEnclosing returns the store that has one of the keys and is at a URL or above it, or "". It creates nothing.
func FindEnclosing(ctx context.Context, location string, keys ...string) (root string, _ error) {
	u, err := url.Parse(location)
	if err != nil {
		return "", node.Usagef("%q is not a URL", objstore.Shown(location))
	}
	if u.Scheme == "file" {
		return FindEnclosingDirectory(u.Path, keys...)
	}
	u.Path = path.Clean("/" + u.Path)
	for {
		root, err := nameIfOwned(ctx, u.String(), keys)
		if err != nil {
			return "", err
		}
		parent := path.Dir(u.Path)
		pathIsBucket := u.Scheme == "minio" && parent == "/"
		if root != "" || u.Path == "/" || pathIsBucket {
			return root, nil
		}
		u.Path = parent
	}
}

// FindEnclosingDirectory is FindEnclosing for a path, which need not exist.
func FindEnclosingDirectory(dir string, keys ...string) (root string, _ error) {
	names := make([]string, len(keys))
	for i, key := range keys {
		names[i] = key + "@" // as a file:// bucket stores it
	}
	return FindEnclosingFiles(dir, names...)
}

// FindEnclosingFiles is FindEnclosingDirectory for the names of plain files.
func FindEnclosingFiles(dir string, names ...string) (root string, _ error) {
	dir, err := existingAncestor(dir)
	if err != nil {
		return "", err
	}
	for previous := ""; dir != previous; previous, dir = dir, filepath.Dir(dir) {
		for _, name := range names {
			if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
				return dir, nil
			}
		}
	}
	return "", nil
}

// existingAncestor returns the longest part of a path that exists, with its links resolved.
func existingAncestor(dir string) (string, error) {
	resolved, err := filepath.EvalSymlinks(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return existingAncestor(filepath.Dir(dir))
	}
	return resolved, err
}

// nameIfOwned passes over a prefix that it may not read, because credentials are often limited to the destination.
func nameIfOwned(ctx context.Context, prefix string, keys []string) (name string, err error) {
	driver, err := node.OpenDriver(ctx, prefix, node.ModeRead)
	if errors.Is(err, objstore.ErrDenied) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, driver.Close()) }()
	store, err := objstore.New(driver, objstore.Config{})
	if err != nil {
		return "", err
	}
	for _, key := range keys {
		_, err := store.Head(ctx, key)
		if err == nil {
			return store.Name(), nil
		}
		if !errors.Is(err, objstore.ErrNotFound) && !errors.Is(err, objstore.ErrDenied) {
			return "", err
		}
	}
	return "", nil
}
