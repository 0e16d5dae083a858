package azurestore

import (
	"context"
	"errors"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/strandline/strandline/objstore"
)

var errHierarchical = errors.New("the account has a hierarchical namespace (Data Lake Storage), which lists blobs in another order; use an account without one")

// checkNamespace needs blobServices/getInfo/action, which the data roles lack. It accepts an account
// that it cannot query, and leaves the check to checkDirectoryOf.
func (d *Driver) checkNamespace(ctx context.Context) error {
	ctx, r := newRequest(ctx, opSettings, "")
	_, err := d.container.GetAccountInfo(ctx, nil)
	hierarchical := r.Header().Get("x-ms-is-hns-enabled")
	if err == nil && hierarchical == "true" {
		return openError(objstore.ErrUnsupported, errHierarchical)
	}
	d.flat.Store(err == nil && hierarchical == "false")
	return nil
}

// checkDirectoryOf lists the directory that a hierarchical namespace would have created for a key
// that was just written. Any other failure leaves the write successful, and the check to the next one.
func (d *Driver) checkDirectoryOf(ctx context.Context, key string) error {
	end := strings.LastIndexByte(key, '/')
	if d.flat.Load() || end < 0 {
		return nil
	}
	entries, _, err := d.listBlobs(ctx, key[:end], "", container.ListBlobsFlatOptions{MaxResults: new(int32(1))})
	if errors.Is(err, errHierarchical) {
		return err
	}
	// The directory would be the first entry. An empty page proves nothing.
	if len(entries) > 0 {
		d.flat.Store(true)
	}
	return nil
}
