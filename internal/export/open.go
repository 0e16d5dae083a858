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
// a place inside the source's stores, or inside any other deployment's bucket or backup, and a new
// destination inside another export.
func Open(ctx context.Context, to string, source []*objstore.Store) (Destination, error) {
	if !strings.Contains(to, "://") {
		return openPath(ctx, to)
	}
	u, err := url.Parse(to)
	if err != nil {
		return nil, node.Usagef("--to: %q is not a URL", objstore.Shown(to))
	}
	if u.Scheme == "file" && u.Host == "" && u.Path != "" {
		return openPath(ctx, u.Path)
	}
	driver, err := node.OpenDriver(ctx, to, node.ModeRead)
	if err != nil {
		return nil, err
	}
	if err := checkOutside(ctx, to, driver, source); err != nil {
		return nil, errors.Join(err, driver.Close())
	}
	b, err := openBucket(driver)
	if err != nil {
		return nil, errors.Join(err, driver.Close())
	}
	enclosing, err := backup.FindEnclosing(ctx, to, bindingName)
	if err != nil {
		return nil, errors.Join(err, b.Close())
	}
	if err := checkNotNested(ctx, b, enclosing); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

// checkNotNested takes the nearest export at or above a destination, or "". Readers of that export would
// take a new one's files for its own. An export that has already begun continues, wherever it is.
func checkNotNested(ctx context.Context, to Destination, enclosing string) error {
	if enclosing == "" {
		return nil
	}
	_, err := to.size(ctx, bindingName)
	if errors.Is(err, errAbsent) {
		return fmt.Errorf("%w: %s is inside the export at %s; pass that as --to to continue it, or choose a folder outside it", ErrWrongDestination, to.Name(), enclosing)
	}
	return err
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

func openPath(ctx context.Context, to string) (Destination, error) {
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
	enclosing, err := backup.FindEnclosingFiles(root, bindingName)
	if err != nil {
		return nil, err
	}
	if err := checkNotNested(ctx, &directory{root}, enclosing); err != nil {
		return nil, err
	}
	return openDirectory(root)
}
