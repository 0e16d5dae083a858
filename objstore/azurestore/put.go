package azurestore

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blockblob"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

const objectType = "application/octet-stream"

// writeFunc sends the request that creates or replaces a blob.
type writeFunc func(context.Context, *blob.AccessConditions) error

// Put writes an object.
func (d *Driver) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, opts objstore.PutOptions) (objstore.Info, error) {
	meta, err := d.checkWrite(objstore.OpPut, key, opts)
	if err != nil {
		return objstore.Info{}, err
	}
	content, err := newPayload(body, size)
	if err != nil {
		return objstore.Info{}, s3wire.Invalid(objstore.OpPut, key, err)
	}
	etag, err := d.publish(ctx, objstore.OpPut, key, opts, func(ctx context.Context, when *blob.AccessConditions) error {
		_, err := d.blob(key).Upload(ctx, content.open(), &blockblob.UploadOptions{
			AccessConditions: when, Metadata: meta, TransactionalValidation: content.sum,
			HTTPHeaders: &blob.HTTPHeaders{BlobContentType: new(objectType)},
		})
		return err
	})
	if errors.Is(err, errNoBlob) {
		etag, err = d.putAsBlock(ctx, key, content, meta)
	}
	if err != nil {
		return objstore.Info{}, err
	}
	return objstore.Info{Key: key, Size: size, ETag: etag}, nil
}

var errNoBlob = errors.New("the store reported an existing blob, but has none now; try again")

// putAsBlock creates an object by a commit. Azurite refuses a create-once PUT to a key that has only
// uncommitted blocks, so a dead writer's upload would otherwise block its successor.
func (d *Driver) putAsBlock(ctx context.Context, key string, content *payload, meta map[string]*string) (etag string, err error) {
	var names []string
	if content.size > 0 {
		names = []string{blockName(newUploadID(time.Now()), partLabel(1))}
		if err := d.stage(ctx, key, names[0], content.open(), content.size); err != nil {
			return "", err
		}
	}
	etag, err = d.publish(ctx, objstore.OpPut, key, objstore.PutOptions{IfNoneMatch: true}, d.commit(key, names, objectType, meta))
	if blocksAreGone(err) {
		return "", failure(objstore.OpPut, key, objstore.ErrUnavailable, errChanged)
	}
	return etag, err
}

func (d *Driver) checkWrite(op objstore.Op, key string, opts objstore.PutOptions) (map[string]*string, error) {
	if err := cmp.Or(d.space.Check(op, key), s3wire.CheckConditions(op, key, opts)); err != nil {
		return nil, err
	}
	meta, err := encodeMeta(opts.Meta)
	if err != nil {
		return nil, s3wire.Invalid(op, key, err)
	}
	return meta, nil
}

// publish is write, except that a create-once replaces a placeholder. It does so by the
// placeholder's ETag, so that still only one writer wins.
func (d *Driver) publish(ctx context.Context, op objstore.Op, key string, opts objstore.PutOptions, send writeFunc) (etag string, _ error) {
	etag, refusal := d.write(ctx, op, key, opts, send)
	if !errors.Is(refusal, objstore.ErrExists) {
		return etag, refusal
	}
	found, err := d.stat(ctx, key)
	switch {
	case err != nil:
		return "", err
	case found.isObject():
		return "", refusal
	case found.placeholder == "":
		return "", failure(op, key, objstore.ErrUnavailable, errNoBlob)
	}
	etag, err = d.write(ctx, op, key, objstore.PutOptions{IfMatch: found.placeholder}, send)
	if errors.Is(err, objstore.ErrPrecondition) {
		return "", failure(op, key, objstore.ErrUnavailable, errChanged)
	}
	return etag, err
}

func (d *Driver) write(ctx context.Context, op objstore.Op, key string, opts objstore.PutOptions, send writeFunc) (etag string, _ error) {
	ctx, r := newRequest(ctx, op, key)
	r.IfNoneMatch, r.IfMatch = opts.IfNoneMatch, opts.IfMatch != ""
	if err := r.outcome(send(ctx, conditions(opts))); err != nil {
		return "", err
	}
	etag = s3wire.ETag(r.Header().Get("ETag"))
	if etag == "" {
		return "", s3wire.Unproven(r.Exchange, key, "an ETag")
	}
	d.versioned.Store(new(r.Header().Get("x-ms-version-id") != ""))
	return etag, d.checkDirectoryOf(ctx, key)
}

func conditions(opts objstore.PutOptions) *blob.AccessConditions {
	var when blob.ModifiedAccessConditions
	if opts.IfNoneMatch {
		when.IfNoneMatch = new(azcore.ETagAny)
	}
	if opts.IfMatch != "" {
		when.IfMatch = new(azcore.ETag(`"` + opts.IfMatch + `"`))
	}
	return &blob.AccessConditions{ModifiedAccessConditions: &when}
}
