package gcsstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

var errNoUpload = errors.New("the upload was completed or aborted")

// CreateUpload writes the upload's marker. Any process can continue the upload by its ID.
func (d *Driver) CreateUpload(ctx context.Context, key string, meta map[string]string) (string, error) {
	c, u := call{op: objstore.OpCreateUpload, key: key}, upload{key, rand.Text()}
	longestKey := u.partKey(objstore.Part{ETag: u.id})
	if err := cmp.Or(objstore.CheckKey(key), d.space.Check(c.op, longestKey)); err != nil {
		return "", err
	}
	marker, err := d.insert(ctx, c, u.markerKey(), content{body: bytes.NewReader(nil)}, objstore.PutOptions{Meta: meta})
	if err != nil {
		return "", err
	}
	d.rewrites.record(marker.info(u.markerKey()))
	return u.id, nil
}

// UploadPart writes a temporary object with its CRC-32C.
func (d *Driver) UploadPart(ctx context.Context, key, id string, number int, body io.ReadSeeker, size int64) (objstore.Part, error) {
	c, u := call{op: objstore.OpUploadPart, key: key}, upload{key, id}
	if err := cmp.Or(objstore.CheckKey(key), s3wire.CheckPart(c.op, key, id, number, size)); err != nil {
		return objstore.Part{}, err
	}
	part := objstore.Part{Number: number, ETag: rand.Text(), Size: size}
	if _, err := d.insert(ctx, c, u.partKey(part), content{body, size}, objstore.PutOptions{}); err != nil {
		return objstore.Part{}, err
	}
	// Checking afterwards also catches an abort during the transfer. If the check fails, the
	// part is stored anyway, and Complete checks again.
	if _, err := d.stat(ctx, call{op: objstore.OpHead, key: key}, u.markerKey()); errors.Is(err, objstore.ErrNotFound) {
		d.cleanUp(ctx, []string{u.partKey(part)})
		return objstore.Part{}, c.fail(objstore.ErrNotFound, errNoUpload)
	}
	return part, nil
}

// CopyPart returns ErrUnsupported, because Google copies only whole objects.
func (*Driver) CopyPart(_ context.Context, key, _ string, _ int, _ objstore.CopySource) (objstore.Part, error) {
	return objstore.Part{}, call{op: objstore.OpCopyPart, key: key}.fail(objstore.ErrUnsupported, nil)
}

// Abort deletes the upload's temporary objects.
func (d *Driver) Abort(ctx context.Context, key, id string) error {
	stored, err := d.listAll(ctx, call{op: objstore.OpAbort, key: key}, upload{key, id}.prefix())
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(slices.Sorted(maps.Keys(stored)), maxBatch) {
		if err := d.deleteBatch(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

// ListUploads also reports completed and aborted uploads that left a temporary object behind.
func (d *Driver) ListUploads(ctx context.Context, prefix string) ([]objstore.Upload, error) {
	stored, err := d.listAll(ctx, call{op: objstore.OpListUploads, key: prefix}, uploadsDir+prefix)
	if err != nil {
		return nil, err
	}
	created := map[upload][]time.Time{}
	for key, o := range stored {
		if u, ok := uploadOf(key); ok {
			created[u] = append(created[u], o.TimeCreated.UTC())
		}
	}
	var uploads []objstore.Upload
	for u, times := range created {
		uploads = append(uploads, objstore.Upload{Key: u.key, ID: u.id, Initiated: slices.MinFunc(times, time.Time.Compare)})
	}
	slices.SortFunc(uploads, func(a, b objstore.Upload) int { return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.ID, b.ID)) })
	return uploads, nil
}
