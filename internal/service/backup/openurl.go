package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/strandline/strandline/internal/base/advice"
	"github.com/strandline/strandline/internal/service/node"
	"github.com/strandline/strandline/objstore"
)

// OpenURL opens the backup at a URL. The caller closes its Store.
func OpenURL(ctx context.Context, url string, credentials node.Credentials, mode node.Mode) (*Destination, error) {
	if !strings.Contains(url, "://") {
		return nil, node.Usagef("%q is not the URL of a backup; use file:///absolute/dir, or an s3://, minio://, azblob:// or gs:// URL", objstore.Shown(url))
	}
	driver, err := credentials.OpenDriver(ctx, url, mode)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, fmt.Errorf("%w: %s does not exist; pass the URL that backup run has as --to", ErrNoBackup, objstore.Shown(url))
	}
	if err != nil {
		reworded := openError{err}
		return nil, advice.With(reworded, reworded.Error())
	}
	store, err := objstore.New(driver, objstore.Config{})
	if err != nil {
		return nil, errors.Join(err, driver.Close())
	}
	d, err := Open(ctx, store)
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	return d, nil
}

// openError rewords a driver's error, which names the flag of a deployment's bucket.
type openError struct{ cause error }

func (e openError) Error() string {
	return "open the backup: " + strings.ReplaceAll(e.cause.Error(), "--store", "URL")
}

func (e openError) Unwrap() error { return e.cause }
