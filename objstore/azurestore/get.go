package azurestore

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

// Get opens a range. A suffix takes two requests, because Azure has no suffix ranges.
func (d *Driver) Get(ctx context.Context, key string, span objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	_, rangeErr := s3wire.RangeHeader(span)
	if err := cmp.Or(d.space.Check(objstore.OpGet, key), rangeErr); err != nil {
		return nil, objstore.Info{}, err
	}
	if span.Offset < 0 {
		return d.getSuffix(ctx, key, -span.Offset, ifMatch)
	}
	body, info, err := d.download(ctx, key, span, ifMatch)
	if errors.Is(err, objstore.ErrRange) || errors.Is(err, objstore.ErrPrecondition) {
		err = d.confirmRefusal(ctx, key, span, err)
	}
	return body, info, err
}

// confirmRefusal checks that a failed range or condition was about an object, and not a placeholder.
func (d *Driver) confirmRefusal(ctx context.Context, key string, span objstore.Range, refusal error) error {
	info, err := d.Head(ctx, key)
	if err != nil {
		return err
	}
	if errors.Is(refusal, objstore.ErrRange) && span.Offset < info.Size {
		return failure(objstore.OpGet, key, objstore.ErrUnavailable, errChanged)
	}
	return refusal
}

var errChanged = errors.New("the blob changed between two requests; try again")

func (d *Driver) getSuffix(ctx context.Context, key string, length int64, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	info, err := d.Head(ctx, key)
	if err != nil {
		return nil, info, err
	}
	if info.Size == 0 {
		return s3wire.EmptyBody(info, ifMatch)
	}
	length = min(length, info.Size)
	body, info, err := d.download(ctx, key, objstore.Range{Offset: info.Size - length, Length: length}, cmp.Or(ifMatch, info.ETag))
	replaced := ifMatch == "" && errors.Is(err, objstore.ErrPrecondition)
	if replaced || errors.Is(err, objstore.ErrRange) {
		err = failure(objstore.OpGet, key, objstore.ErrUnavailable, errChanged)
	}
	return body, info, err
}

func (d *Driver) download(ctx context.Context, key string, span objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	ctx, r := newRequest(ctx, objstore.OpGet, key)
	got, err := d.blob(key).DownloadStream(ctx, &blob.DownloadStreamOptions{
		Range:            blob.HTTPRange{Offset: span.Offset, Count: max(span.Length, 0)},
		AccessConditions: conditions(objstore.PutOptions{IfMatch: ifMatch}),
	})
	if err := r.outcome(err); err != nil {
		return nil, objstore.Info{}, err
	}
	if isPlaceholder(value(got.ContentType), value(got.ContentLength)) {
		return nil, objstore.Info{}, failure(objstore.OpGet, key, objstore.ErrNotFound, got.Body.Close())
	}
	ranged := span.Offset > 0 || span.Length > 0
	if ranged && r.Header().Get("Content-Length") == "0" { // Azurite's response to a range that starts at the end
		return nil, objstore.Info{}, failure(objstore.OpGet, key, objstore.ErrRange, got.Body.Close())
	}
	body, info, err := s3wire.OpenBody(ctx, r.Exchange, key, got.Body, span)
	info.Meta = decodeMeta(r.Header())
	return body, info, err
}

// Head returns an object's size, ETag and metadata.
func (d *Driver) Head(ctx context.Context, key string) (objstore.Info, error) {
	if err := d.space.Check(objstore.OpHead, key); err != nil {
		return objstore.Info{}, err
	}
	found, err := d.stat(ctx, key)
	if err == nil && !found.isObject() {
		err = failure(objstore.OpHead, key, objstore.ErrNotFound, nil)
	}
	return found.object, err
}

// occupant is the committed blob at a key. The zero value is none.
type occupant struct {
	object      objstore.Info
	placeholder string // its ETag
}

func (o occupant) isObject() bool { return o.object.ETag != "" }

func (d *Driver) stat(ctx context.Context, key string) (occupant, error) {
	ctx, r := newRequest(ctx, objstore.OpHead, key)
	got, err := d.blob(key).GetProperties(ctx, nil)
	err = r.outcome(err)
	if errors.Is(err, objstore.ErrNotFound) { // the response has the code BlobNotFound
		return occupant{}, nil
	}
	if err != nil {
		return occupant{}, err
	}
	info, err := s3wire.HeadInfo(r.Exchange, key)
	if isPlaceholder(value(got.ContentType), info.Size) {
		return occupant{placeholder: info.ETag}, err
	}
	info.Meta = decodeMeta(r.Header())
	return occupant{object: info}, err
}
