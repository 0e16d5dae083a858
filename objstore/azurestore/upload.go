package azurestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

var errNoUpload = errors.New("the upload was completed or aborted, or another write to the blob discarded its blocks")

// CreateUpload begins an upload. It only validates meta, which Complete stores.
func (d *Driver) CreateUpload(ctx context.Context, key string, meta map[string]string) (string, error) {
	if _, err := d.checkWrite(objstore.OpCreateUpload, key, objstore.PutOptions{Meta: meta}); err != nil {
		return "", err
	}
	id := newUploadID(time.Now())
	if err := d.mark(ctx, key, id, beginLabel); err != nil {
		return "", err
	}
	return id, nil
}

// UploadPart stages a block. If another process has aborted the upload, only Complete reports that.
func (d *Driver) UploadPart(ctx context.Context, key, id string, number int, body io.ReadSeeker, size int64) (objstore.Part, error) {
	const op = objstore.OpUploadPart
	if err := cmp.Or(d.space.Check(op, key), s3wire.CheckPart(op, key, id, number, size)); err != nil {
		return objstore.Part{}, err
	}
	if _, valid := startOf(id); !valid || d.aborted.has(id) {
		return objstore.Part{}, failure(op, key, objstore.ErrNotFound, errNoUpload)
	}
	name := blockName(id, partLabel(number))
	if err := d.stage(ctx, key, name, body, size); err != nil {
		return objstore.Part{}, err
	}
	return objstore.Part{Number: number, ETag: name, Size: size}, nil
}

// CopyPart is unsupported, as Capabilities declares.
func (d *Driver) CopyPart(_ context.Context, key, _ string, _ int, _ objstore.CopySource) (objstore.Part, error) {
	return objstore.Part{}, failure(objstore.OpCopyPart, key, objstore.ErrUnsupported, nil)
}

// Complete commits the blocks of a live upload.
func (d *Driver) Complete(ctx context.Context, key, id string, parts []objstore.Part, opts objstore.PutOptions) (objstore.Info, error) {
	meta, err := d.checkWrite(objstore.OpComplete, key, opts)
	if err := cmp.Or(err, s3wire.CheckComplete(key, id, parts)); err != nil {
		return objstore.Info{}, err
	}
	uploads, err := d.stagedAt(ctx, key)
	if err != nil {
		return objstore.Info{}, err
	}
	if !uploads[id].live() {
		return objstore.Info{}, d.explainLoss(ctx, key, opts)
	}
	info, names := objstore.Info{Key: key}, make([]string, len(parts))
	for i, part := range parts {
		label := partLabel(part.Number)
		names[i] = blockName(id, label)
		if part.ETag != names[i] || uploads[id][label] == 0 {
			return objstore.Info{}, s3wire.Invalid(objstore.OpComplete, key, fmt.Errorf("part %d does not belong to this upload", part.Number))
		}
		info.Size += uploads[id][label]
	}
	info.ETag, err = d.publish(ctx, objstore.OpComplete, key, opts, d.commit(key, names, objectType, meta))
	if blocksAreGone(err) {
		return objstore.Info{}, d.explainLoss(ctx, key, opts)
	}
	return info, err
}

// explainLoss reports an upload whose blocks are gone as a failed condition if a rival's write took them.
func (d *Driver) explainLoss(ctx context.Context, key string, opts objstore.PutOptions) error {
	found, err := d.stat(ctx, key)
	if err != nil {
		return err
	}
	kind := objstore.ErrNotFound
	switch {
	case opts.IfNoneMatch && found.isObject():
		kind = objstore.ErrExists
	case opts.IfMatch != "" && opts.IfMatch != found.object.ETag:
		kind = objstore.ErrPrecondition
	}
	return failure(objstore.OpComplete, key, kind, errNoUpload)
}
