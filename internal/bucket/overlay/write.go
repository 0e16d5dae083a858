package overlay

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/objstore"
)

// headsAtOnce bounds the requests by which a delete learns the sizes of its objects.
const headsAtOnce = 32

// Pin keeps a small object, or its absence, as it is now. It reads through a store of the source.
func (d *Driver) Pin(ctx context.Context, source *objstore.Store, key string) error {
	var pinned *object
	body, info, err := source.ReadAll(ctx, key, maxPinnedBytes)
	if err == nil {
		pinned = &object{info: info, inSource: true}
		pinned.content, err = d.spool.write(bytes.NewReader(body), int64(len(body)))
	}
	if err != nil && !errors.Is(err, objstore.ErrNotFound) {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.objects[key] = pinned
	return nil
}

// maxPinnedBytes is far above the size of any object that is replaced in place.
const maxPinnedBytes = 256 << 20

// Put implements objstore.Driver.
func (d *Driver) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, opts objstore.PutOptions) (objstore.Info, error) {
	written, err := d.store(objstore.OpPut, key, body, size)
	if err != nil {
		return objstore.Info{}, err
	}
	return d.publish(ctx, objstore.OpPut, key, written, opts)
}

// store fails with a kind that is not retried, because the spool never gains space.
func (d *Driver) store(op objstore.Op, key string, body io.Reader, size int64) (content, error) {
	if size < 0 {
		return nil, failure(op, key, objstore.ErrInvalid)
	}
	written, err := d.spool.write(body, size)
	if err != nil {
		return nil, &objstore.Error{Op: string(op), Key: key, Kind: objstore.ErrInvalid, Err: err}
	}
	return written, nil
}

// replace atomically sets a key to the result of change, which runs under d.mu.
func (d *Driver) replace(ctx context.Context, key string, change func(old *object) (*object, error)) error {
	old, err := d.find(ctx, key)
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if current, overridden := d.objects[key]; overridden {
		old = current
	}
	next, err := change(old)
	if err == nil {
		d.objects[key] = next
	}
	return err
}

func (d *Driver) publish(ctx context.Context, op objstore.Op, key string, c content, opts objstore.PutOptions) (objstore.Info, error) {
	info := objstore.Info{Key: key, Size: c.size(), ETag: uuid.NewString(), Modified: d.opt.Clock()}
	err := d.replace(ctx, key, func(old *object) (*object, error) {
		exists := old != nil
		if opts.IfNoneMatch && exists {
			return nil, failure(op, key, objstore.ErrExists)
		}
		matches := exists && old.info.ETag == opts.IfMatch
		if opts.IfMatch != "" && !matches {
			return nil, failure(op, key, objstore.ErrPrecondition)
		}
		o := &object{info: info, content: c, inSource: exists && old.inSource}
		o.info.Meta = map[string]string{}
		for name, value := range opts.Meta {
			o.info.Meta[strings.ToLower(name)] = value
		}
		return o, nil
	})
	if err != nil {
		return objstore.Info{}, err
	}
	return info, nil
}

// Delete implements objstore.Driver.
func (d *Driver) Delete(ctx context.Context, keys []string) ([]objstore.DeleteResult, error) {
	if len(keys) > d.Capabilities().MaxDeleteSet {
		return nil, failure(objstore.OpDelete, d.Name(), objstore.ErrInvalid)
	}
	if ctx.Err() != nil {
		return nil, &objstore.Error{Op: string(objstore.OpDelete), Key: d.Name(), Kind: objstore.ErrUnavailable, Err: context.Cause(ctx)}
	}
	record := func(old *object) (*object, error) {
		if old != nil {
			d.deleted = append(d.deleted, objstore.Info{Key: old.info.Key, Size: old.info.Size})
		}
		return nil, nil
	}
	results := make([]objstore.DeleteResult, len(keys))
	var g errgroup.Group
	g.SetLimit(headsAtOnce)
	for i, key := range keys {
		g.Go(func() error {
			results[i] = objstore.DeleteResult{Key: key, Err: d.replace(ctx, key, record)}
			return nil
		})
	}
	return results, g.Wait()
}

// Deleted returns the key and size of each object that was deleted, in the order of the keys.
func (d *Driver) Deleted() []objstore.Info {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.SortedFunc(slices.Values(d.deleted), byKey)
}
