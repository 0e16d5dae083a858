package export

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/strandline/strandline/internal/service/backup"
	"github.com/strandline/strandline/internal/service/node"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// ownerKeys mark the root of a deployment's bucket and of a backup.
func ownerKeys() []string { return []string{segment.StampKey(), backup.OwnerKey} }

func insideError(to, owned string) error {
	return fmt.Errorf("%w: %s is inside %s, which holds a deployment or a backup; pass a --to outside it", ErrWrongDestination, objstore.Shown(to), owned)
}

// Open opens a path, or a file, s3 or minio URL, until the source is closed. It creates a missing
// directory, and refuses a place inside any deployment's bucket or backup.
func Open(ctx context.Context, to string, source *node.Node) (Destination, error) {
	if !strings.Contains(to, "://") {
		return openPath(to)
	}
	u, err := url.Parse(to)
	if err != nil {
		return nil, node.Usagef("--to: %q is not a URL", objstore.Shown(to))
	}
	if u.Scheme == "file" && u.Host == "" && u.Path != "" {
		return openPath(u.Path)
	}
	driver, err := node.OpenDriver(ctx, to, node.ModeRead)
	if err != nil {
		return nil, err
	}
	source.OnClose(driver.Close)
	for _, store := range source.Stores() {
		if backup.IsWithin(driver.Name(), store.Name()) {
			return nil, insideError(to, store.Name())
		}
	}
	if err := checkPrefixes(ctx, *u); err != nil {
		return nil, err
	}
	return openBucket(driver)
}

func openPath(to string) (Destination, error) {
	root, err := filepath.Abs(to)
	if err != nil {
		return nil, err
	}
	dir, err := existingAncestor(root)
	if err != nil {
		return nil, err
	}
	for previous := ""; dir != previous; previous, dir = dir, filepath.Dir(dir) {
		for _, key := range ownerKeys() {
			// A file:// bucket appends @ to each key.
			if _, err := os.Stat(filepath.Join(dir, key+"@")); err == nil {
				return nil, insideError(to, dir)
			}
		}
	}
	return openDirectory(root)
}

// existingAncestor returns the longest part of a path that exists, with its links resolved.
func existingAncestor(dir string) (string, error) {
	resolved, err := filepath.EvalSymlinks(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return existingAncestor(filepath.Dir(dir))
	}
	return resolved, err
}

// checkPrefixes looks for an owner at a URL and at each prefix above it.
func checkPrefixes(ctx context.Context, u url.URL) error {
	to := u.String()
	u.Path = path.Clean("/" + u.Path)
	for {
		if err := checkUnowned(ctx, to, u.String()); err != nil {
			return err
		}
		parent := path.Dir(u.Path)
		pathIsBucket := u.Scheme == "minio" && parent == "/"
		if u.Path == "/" || pathIsBucket {
			return nil
		}
		u.Path = parent
	}
}

// checkUnowned accepts a prefix that it may not read, because credentials are often limited to the destination.
func checkUnowned(ctx context.Context, to, prefix string) (err error) {
	driver, err := node.OpenDriver(ctx, prefix, node.ModeRead)
	if errors.Is(err, objstore.ErrDenied) {
		return nil
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, driver.Close()) }()
	b, err := openBucket(driver)
	if err != nil {
		return err
	}
	for _, key := range ownerKeys() {
		_, err := b.size(ctx, key)
		if err == nil {
			return insideError(to, b.Name())
		}
		if !errors.Is(err, errAbsent) && !errors.Is(err, objstore.ErrDenied) {
			return err
		}
	}
	return nil
}
