package azurestore

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/strandline/strandline/objstore"
)

// maxPage is Azure's limit on the blobs in one response.
const maxPage = 5000

// placeholderID is the upload as which a leftover placeholder is listed.
const placeholderID = "placeholder"

// ListUploads scans all blobs under prefix, because Azure cannot list only the uncommitted ones.
// Uploads to a key that has an object are listed only under that exact key. Their blocks are
// deleted with the object.
func (d *Driver) ListUploads(ctx context.Context, prefix string) ([]objstore.Upload, error) {
	options := container.ListBlobsFlatOptions{MaxResults: new(int32(maxPage)), Include: container.ListBlobsInclude{UncommittedBlobs: true}}
	var uploads []objstore.Upload
	for token := ""; ; {
		entries, next, err := d.listBlobs(ctx, prefix, token, options)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if e.Size > 0 && e.Key != prefix { // an uncommitted blob is listed as empty
				continue
			}
			found, err := d.uploadsAt(ctx, e)
			if err != nil {
				return nil, err
			}
			uploads = append(uploads, found...)
		}
		if next == "" {
			return uploads, nil
		}
		if next == token {
			return nil, failure(objstore.OpListUploads, prefix, objstore.ErrCorrupt, errors.New("the store's continuation token does not advance"))
		}
		token = next
	}
}

// uploadsAt returns a blob's live uploads or, if it has none, what an Abort has yet to remove.
func (d *Driver) uploadsAt(ctx context.Context, e entry) ([]objstore.Upload, error) {
	found, err := d.stat(ctx, e.Key)
	if err != nil {
		return nil, err
	}
	blocks, err := d.stagedAt(ctx, e.Key)
	if err != nil {
		return nil, err
	}
	if len(blocks) == 0 && e.placeholder {
		return []objstore.Upload{{Key: e.Key, ID: placeholderID, Initiated: e.Modified}}, nil
	}
	ids := blocks.liveIDs()
	if len(ids) == 0 && !found.isObject() {
		ids = slices.Sorted(maps.Keys(blocks))
	}
	uploads := make([]objstore.Upload, len(ids))
	for i, id := range ids {
		started, _ := startOf(id) // stagedAt returns only valid IDs
		uploads[i] = objstore.Upload{Key: e.Key, ID: id, Initiated: started}
	}
	return uploads, nil
}
