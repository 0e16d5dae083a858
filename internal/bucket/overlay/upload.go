package overlay

import (
	"context"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/strandline/strandline/objstore"
)

// maxParts is the limit of S3.
const maxParts = 10_000

// upload is guarded by Driver.mu.
type upload struct {
	objstore.Upload
	meta  map[string]string
	parts map[int]part
}

type part struct {
	etag    string
	content content
}

// CreateUpload implements objstore.Driver.
func (d *Driver) CreateUpload(_ context.Context, key string, meta map[string]string) (string, error) {
	u := objstore.Upload{Key: key, ID: uuid.NewString(), Initiated: d.opt.Clock()}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.uploads[u.ID] = &upload{Upload: u, meta: maps.Clone(meta), parts: map[int]part{}}
	return u.ID, nil
}

// UploadPart implements objstore.Driver.
func (d *Driver) UploadPart(_ context.Context, key, id string, number int, body io.ReadSeeker, size int64) (objstore.Part, error) {
	written, err := d.store(objstore.OpUploadPart, key, body, size)
	if err != nil {
		return objstore.Part{}, err
	}
	return d.addPart(key, id, number, written)
}

// CopyPart implements objstore.Driver.
func (d *Driver) CopyPart(ctx context.Context, key, id string, number int, src objstore.CopySource) (objstore.Part, error) {
	if src.ETag == "" || src.Offset < 0 || src.Length <= 0 {
		return objstore.Part{}, failure(objstore.OpCopyPart, src.Key, objstore.ErrInvalid)
	}
	o, err := d.find(ctx, src.Key)
	if err != nil {
		return objstore.Part{}, err
	}
	copied, kind := o.read(objstore.Range{Offset: src.Offset, Length: src.Length}, src.ETag)
	if kind == nil && copied.size() != src.Length {
		kind = objstore.ErrRange
	}
	if kind != nil {
		return objstore.Part{}, failure(objstore.OpCopyPart, src.Key, kind)
	}
	return d.addPart(key, id, number, copied)
}

func (d *Driver) addPart(key, id string, number int, c content) (objstore.Part, error) {
	if number < 1 || number > maxParts {
		return objstore.Part{}, failure(objstore.OpUploadPart, key, objstore.ErrInvalid)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	u := d.uploads[id]
	if u == nil || u.Key != key {
		return objstore.Part{}, failure(objstore.OpUploadPart, key, objstore.ErrNotFound)
	}
	etag := uuid.NewString()
	u.parts[number] = part{etag, c}
	return objstore.Part{Number: number, ETag: etag, Size: c.size()}, nil
}

// Complete implements objstore.Driver.
func (d *Driver) Complete(ctx context.Context, key, id string, parts []objstore.Part, opts objstore.PutOptions) (objstore.Info, error) {
	joined, meta, kind := d.join(key, id, parts)
	if kind != nil {
		return objstore.Info{}, failure(objstore.OpComplete, key, kind)
	}
	opts.Meta = meta
	info, err := d.publish(ctx, objstore.OpComplete, key, joined, opts)
	if err != nil {
		return objstore.Info{}, err
	}
	return info, d.Abort(ctx, key, id)
}

func (d *Driver) join(key, id string, parts []objstore.Part) (joined content, meta map[string]string, kind error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	u := d.uploads[id]
	if u == nil || u.Key != key {
		return nil, nil, objstore.ErrNotFound
	}
	if len(parts) == 0 {
		return nil, nil, objstore.ErrInvalid
	}
	for i, p := range parts {
		stored, ok := u.parts[p.Number]
		ascending := i == 0 || parts[i-1].Number < p.Number
		tooSmall := i < len(parts)-1 && stored.content.size() < d.Capabilities().MinPart
		if !ok || stored.etag != p.ETag || !ascending || tooSmall {
			return nil, nil, objstore.ErrInvalid
		}
		joined = append(joined, stored.content...)
	}
	return joined, u.meta, nil
}

// Abort implements objstore.Driver. An upload of the source is only no longer listed.
func (d *Driver) Abort(_ context.Context, _, id string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.uploads[id] = nil
	return nil
}

// ListUploads implements objstore.Driver.
func (d *Driver) ListUploads(ctx context.Context, prefix string) ([]objstore.Upload, error) {
	listed, err := d.source.ListUploads(ctx, prefix)
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	listed = slices.DeleteFunc(listed, func(u objstore.Upload) bool {
		_, aborted := d.uploads[u.ID]
		return aborted
	})
	for _, u := range d.uploads {
		if u != nil && strings.HasPrefix(u.Key, prefix) {
			listed = append(listed, u.Upload)
		}
	}
	return listed, nil
}
