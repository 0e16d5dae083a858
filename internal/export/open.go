package export

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// ownerKeys mark the root of a deployment's bucket and of a backup.
func ownerKeys() []string { return []string{segment.StampKey(), backup.OwnerKey} }

func insideError(to, owned string) error {
	return fmt.Errorf("%w: %s is inside %s, which holds a deployment or a backup; pass a --to outside it", ErrWrongDestination, objstore.Shown(to), owned)
}

// Open opens a path, or the URL of a directory or bucket. It creates a missing directory, and refuses
// a place inside the source's stores, or inside any other deployment's bucket or backup.
func Open(ctx context.Context, to string, source []*objstore.Store) (Destination, error) {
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
	if err := checkOutside(ctx, to, driver, source); err != nil {
		return nil, errors.Join(err, driver.Close())
	}
	return openBucket(driver)
}

func checkOutside(ctx context.Context, to string, driver objstore.Driver, source []*objstore.Store) error {
	for _, store := range source {
		if backup.IsWithin(driver.Name(), store.Name()) {
			return insideError(to, store.Name())
		}
	}
	owned, err := backup.FindEnclosing(ctx, to, ownerKeys()...)
	if err != nil {
		return err
	}
	if owned != "" {
		return insideError(to, owned)
	}
	return nil
}

func openPath(to string) (Destination, error) {
	root, err := filepath.Abs(to)
	if err != nil {
		return nil, err
	}
	owned, err := backup.FindEnclosingDirectory(root, ownerKeys()...)
	if err != nil {
		return nil, err
	}
	if owned != "" {
		return nil, insideError(to, owned)
	}
	return openDirectory(root)
}
