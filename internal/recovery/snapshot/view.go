package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/bucket/overlay"
	"github.com/strandline/strandline/objstore"
)

// viewSpoolBytes is far more than the fences, heads and checkpoint that a rebuild writes.
const viewSpoolBytes = 4 << 30

// Contents has the bytes of a snapshot's objects: the source's buckets, or a backup.
// Each call is one request, without retries.
type Contents interface {
	Get(ctx context.Context, o *Object, r objstore.Range) (io.ReadCloser, objstore.Info, error)
	Head(ctx context.Context, o *Object) (objstore.Info, error)
	Capabilities(bucket int) objstore.Capabilities
}

// ViewOptions configure a View. The zero value shows every object.
type ViewOptions struct {
	// Shows selects the objects.
	Shows func(key string) bool
	// NoWrites promises that nothing is written, so that no temporary file is needed.
	NoWrites bool
	Store    objstore.Config
	Now      func() time.Time
}

// View shows a snapshot as the buckets that it was taken from. Writes go to a temporary file.
type View struct {
	Classes objstore.Classes
	stores  []*objstore.Store // by bucket
	spool   *overlay.Spool
}

// OpenView makes no request.
func (s *Snapshot) OpenView(contents Contents, opts ViewOptions) (_ *View, err error) {
	v := &View{Classes: objstore.Classes{}}
	if !opts.NoWrites {
		v.spool, err = overlay.OpenSpool("", viewSpoolBytes)
		if err != nil {
			return nil, fmt.Errorf("create a temporary file: %w; set TMPDIR to a writable directory", err)
		}
	}
	for i, b := range s.Buckets {
		source := &viewBucket{contents: contents, index: i, name: b.Name}
		for j := range s.Objects {
			if o := &s.Objects[j]; o.Bucket == i && (opts.Shows == nil || opts.Shows(o.Key)) {
				source.objects = append(source.objects, o)
			}
		}
		store, err := objstore.New(overlay.New(source, v.spool, overlay.Options{Clock: opts.Now}), opts.Store)
		if err != nil {
			return nil, errors.Join(err, v.Close())
		}
		v.Classes[b.Class], v.stores = append(v.Classes[b.Class], store), append(v.stores, store)
	}
	return v, nil
}

// BucketOf returns the index in Snapshot.Buckets of one of the view's stores.
func (v *View) BucketOf(store *objstore.Store) int { return slices.Index(v.stores, store) }

// Close discards the writes.
func (v *View) Close() error {
	if v.spool == nil {
		return nil
	}
	return v.spool.Close()
}

// viewBucket is the overlay.Source of one bucket in a snapshot.
type viewBucket struct {
	contents Contents
	index    int
	name     string
	objects  []*Object // sorted by key
}

func (b *viewBucket) search(key string) (int, bool) {
	return slices.BinarySearchFunc(b.objects, key, func(o *Object, key string) int { return strings.Compare(o.Key, key) })
}

func (b *viewBucket) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	fail := func(kind error) (io.ReadCloser, objstore.Info, error) {
		return nil, objstore.Info{}, &objstore.Error{Op: string(objstore.OpGet), Key: key, Kind: kind}
	}
	i, found := b.search(key)
	if !found {
		return fail(objstore.ErrNotFound)
	}
	o := b.objects[i]
	if ifMatch != "" && ifMatch != o.ETag {
		return fail(objstore.ErrPrecondition)
	}
	if _, _, err := r.Resolve(o.Size); err != nil {
		return fail(err)
	}
	return b.contents.Get(ctx, o, r)
}

func (b *viewBucket) Head(ctx context.Context, key string) (objstore.Info, error) {
	i, found := b.search(key)
	if !found {
		return objstore.Info{}, &objstore.Error{Op: string(objstore.OpHead), Key: key, Kind: objstore.ErrNotFound}
	}
	return b.contents.Head(ctx, b.objects[i])
}

// List uses the first key of the next page as its token.
func (b *viewBucket) List(_ context.Context, prefix, _, token string, limit int) (page objstore.Page, _ error) {
	first, _ := b.search(max(prefix, token))
	for _, o := range b.objects[first:] {
		if !strings.HasPrefix(o.Key, prefix) {
			break
		}
		if limit > 0 && len(page.Objects) == limit {
			page.Next = o.Key
			break
		}
		page.Objects = append(page.Objects, objstore.Info{Key: o.Key, Size: o.Size, ETag: o.ETag})
	}
	return page, nil
}

func (*viewBucket) ListUploads(context.Context, string) ([]objstore.Upload, error) { return nil, nil }

func (*viewBucket) Settings(context.Context) (objstore.Settings, error) {
	return objstore.NoSettings("a snapshot"), nil
}

func (b *viewBucket) Capabilities() objstore.Capabilities { return b.contents.Capabilities(b.index) }

func (b *viewBucket) Name() string { return b.name }
