package export

import (
	"context"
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
	owned, err := backup.FindEnclosing(ctx, to, ownerKeys()...)
	if err != nil {
		return nil, err
	}
	if owned != "" {
		return nil, insideError(to, owned)
	}
	return openBucket(driver)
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
