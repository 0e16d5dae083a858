package azurestore

import (
	"bytes"
	"context"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

// List returns one page of objects.
func (d *Driver) List(ctx context.Context, prefix, startAfter, token string, limit int) (objstore.Page, error) {
	if err := s3wire.CheckList(prefix, limit); err != nil {
		return objstore.Page{}, err
	}
	options := container.ListBlobsFlatOptions{MaxResults: new(int32(limit))}
	if token == "" && startAfter != "" && strings.HasPrefix(startAfter, prefix) {
		token = startFromTag + d.space.Full(startAfter)
	}
	entries, next, err := d.listBlobs(ctx, prefix, token, options)
	page := objstore.Page{Next: next}
	for _, e := range entries {
		// startFrom is inclusive, and older emulators ignore it.
		if e.Key > startAfter && !e.placeholder {
			page.Objects = append(page.Objects, e.Info)
		}
	}
	return page, err
}

type entry struct {
	objstore.Info
	placeholder bool
}

func (d *Driver) listBlobs(ctx context.Context, prefix, token string, options container.ListBlobsFlatOptions) (_ []entry, next string, _ error) {
	full := d.space.Full(prefix)
	options.Prefix = &full
	if token != "" {
		options.Marker = &token
	}
	ctx, r := newRequest(ctx, objstore.OpList, prefix)
	r.KeepBody = true
	got, err := d.container.NewListBlobsFlatPager(&options).NextPage(ctx)
	if err := r.document("EnumerationResults", err); err != nil {
		return nil, "", err
	}
	if got.Segment == nil || got.NextMarker == nil {
		return nil, "", s3wire.Unproven(r.Exchange, prefix, "a list of blobs or its marker")
	}
	if bytes.Contains(r.Document(), []byte("<ResourceType>directory<")) {
		return nil, "", failure(r.op, prefix, objstore.ErrUnsupported, errHierarchical)
	}
	entries := make([]entry, len(got.Segment.BlobItems))
	for i, item := range got.Segment.BlobItems {
		name, p := value(item.Name), value(item.Properties)
		hasSize := p.ContentLength != nil || options.Include.UncommittedBlobs
		if name == "" || !strings.HasPrefix(name, full) || !hasSize {
			return nil, "", s3wire.Unproven(r.Exchange, prefix, "a blob's size, or a name under the prefix")
		}
		info := objstore.Info{
			Key: d.space.Strip(name), Size: value(p.ContentLength),
			ETag: s3wire.ETag(string(value(p.ETag))), Modified: value(p.LastModified).UTC(),
		}
		entries[i] = entry{info, isPlaceholder(value(p.ContentType), info.Size)}
	}
	return entries, *got.NextMarker, nil
}
