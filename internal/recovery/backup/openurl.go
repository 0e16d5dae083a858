package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/strandline/strandline/internal/base/advice"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/fsstore"
)

// OpenURL opens the backup at a URL, or a copy of one between a bucket and a directory. The caller closes its Store.
func OpenURL(ctx context.Context, url string, credentials node.Credentials, mode node.Mode) (*Destination, error) {
	if !strings.Contains(url, "://") {
		return nil, node.Usagef("%q is not the URL of a backup; use file:///absolute/dir, or an s3://, minio://, azblob:// or gs:// URL", objstore.Shown(url))
	}
	if dir, ok := downloadedTo(url); ok {
		return openCopy(ctx, fsstore.Downloaded(dir), mode)
	}
	driver, err := credentials.OpenDriver(ctx, url, mode)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, fmt.Errorf("%w: %s does not exist; pass the URL that backup run has as --to", ErrNoBackup, objstore.Shown(url))
	}
	if err != nil {
		reworded := openError{err}
		return nil, advice.With(reworded, reworded.Error())
	}
	d, err := openOn(ctx, driver)
	if errors.Is(err, ErrNoBackup) && !strings.HasPrefix(url, "file:") {
		return openCopy(ctx, fsstore.Uploaded(driver), mode)
	}
	if err != nil {
		return nil, errors.Join(err, driver.Close())
	}
	return d, nil
}

// openOn leaves the driver open if it fails.
func openOn(ctx context.Context, driver objstore.Driver) (*Destination, error) {
	store, err := objstore.New(driver, objstore.Config{})
	if err != nil {
		return nil, err
	}
	return Open(ctx, store)
}

// openCopy opens a backup in the layout of another kind of store, which is read-only.
func openCopy(ctx context.Context, driver objstore.Driver, mode node.Mode) (*Destination, error) {
	d, err := openOn(ctx, driver)
	if err != nil {
		return nil, errors.Join(err, driver.Close())
	}
	if mode == node.ModeWrite {
		refusal := fmt.Errorf("%w: %s was copied between a bucket and a directory, so it is read-only; prune the original, and sync the copy again", ErrWrongDestination, driver.Name())
		return nil, errors.Join(refusal, driver.Close())
	}
	return d, nil
}

// openError rewords a driver's error, which names the flag of a deployment's bucket.
type openError struct{ cause error }

func (e openError) Error() string {
	return "open the backup: " + strings.ReplaceAll(e.cause.Error(), "--store", "URL")
}

func (e openError) Unwrap() error { return e.cause }
