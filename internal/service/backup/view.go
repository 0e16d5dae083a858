package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/strandline/strandline/internal/service/rebuild"
	"github.com/strandline/strandline/internal/service/snapshot"
	"github.com/strandline/strandline/internal/storage/overlay"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// viewSpoolBytes is far more than the fences, heads and checkpoint that a rebuild writes.
const viewSpoolBytes = 4 << 30

// View shows a snapshot as the buckets that it was taken from. Writes go to a temporary file, so the
// backup never changes. An object whose copy is missing or truncated reads as corrupt, never as absent.
type View struct {
	Classes objstore.Classes

	from     *Destination
	manifest *Manifest
	filter   Filter
	spool    *overlay.Spool
}

// OpenView returns the view of the objects that the selected streams need.
func (d *Destination) OpenView(m *Manifest, f Filter) (*View, error) {
	spool, err := overlay.OpenSpool("", viewSpoolBytes)
	if err != nil {
		return nil, fmt.Errorf("create a temporary file: %w; set TMPDIR to a writable directory", err)
	}
	classes, err := d.snapshotStores(m, f, spool)
	if err != nil {
		return nil, errors.Join(err, spool.Close())
	}
	return &View{Classes: classes, from: d, manifest: m, filter: f, spool: spool}, nil
}

func (d *Destination) snapshotStores(m *Manifest, f Filter, spool *overlay.Spool) (objstore.Classes, error) {
	classes := objstore.Classes{}
	for i, b := range m.Buckets {
		source := &viewBucket{copies: d.Store.CountedDriver(), name: b.Name}
		for j := range m.Objects {
			if o := &m.Objects[j]; o.Bucket == i && f.needs(o.Key) {
				source.objects = append(source.objects, o)
			}
		}
		store, err := objstore.New(overlay.New(source, spool, overlay.Options{}), objstore.Config{})
		if err != nil {
			return nil, err
		}
		classes[b.Class] = append(classes[b.Class], store)
	}
	return classes, nil
}

// Close discards the writes.
func (v *View) Close() error { return v.spool.Close() }

// Rebuild runs a rebuild on the view, and reports the losses of the selected streams. A damaged
// record is ErrDamaged, because it may have held a delete or an abort.
func (v *View) Rebuild(ctx context.Context, o rebuild.Options) (*rebuild.Report, error) {
	o.Classes, o.Scratch = v.Classes, true
	report, err := rebuild.Run(ctx, o)
	// A rebuild tolerates unreadable objects, so after a prune it can succeed without their rows.
	if err := v.from.checkNotPruned(ctx, v.manifest.ID); err != nil {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("read snapshot %s: %w", v.manifest.ID, err)
	}
	for _, damaged := range slices.Concat(report.Damaged, v.manifest.lostInSource()) {
		if !storesRows(damaged.Key) {
			return nil, fmt.Errorf("%w: %s in snapshot %s: %s; use another snapshot", ErrDamaged, damaged.Key, v.manifest.ID, damaged.Reason)
		}
	}
	v.filter.Narrow(report)
	return report, nil
}

func storesRows(key string) bool {
	return strings.HasPrefix(key, segment.SegPrefix) || strings.HasPrefix(key, segment.ObjPrefix) || strings.HasPrefix(key, segment.PackPrefix)
}

// viewBucket is the overlay.Source of one bucket in a snapshot.
type viewBucket struct {
	copies  overlay.Source
	name    string
	objects []*snapshot.Object // sorted by key
}

func (b *viewBucket) search(key string) (int, bool) {
	return slices.BinarySearchFunc(b.objects, key, func(o *snapshot.Object, key string) int { return strings.Compare(o.Key, key) })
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
	body, info, getErr := b.copies.Get(ctx, DataKey(*o), r, "")
	info, err := asOriginal(o, info, getErr)
	if err != nil && getErr == nil {
		return nil, info, errors.Join(err, body.Close())
	}
	return body, info, err
}

func (b *viewBucket) Head(ctx context.Context, key string) (objstore.Info, error) {
	i, found := b.search(key)
	if !found {
		return objstore.Info{}, &objstore.Error{Op: string(objstore.OpHead), Key: key, Kind: objstore.ErrNotFound}
	}
	info, err := b.copies.Head(ctx, DataKey(*b.objects[i]))
	return asOriginal(b.objects[i], info, err)
}

// asOriginal translates the result of a request for an object's copy.
func asOriginal(o *snapshot.Object, info objstore.Info, err error) (objstore.Info, error) {
	truncated := errors.Is(err, objstore.ErrRange) || err == nil && info.Size != o.Size
	if truncated || errors.Is(err, objstore.ErrNotFound) {
		cause := fmt.Errorf("%w: %s is missing or truncated", ErrDamaged, DataKey(*o))
		return objstore.Info{}, &objstore.Error{Op: string(objstore.OpGet), Key: o.Key, Kind: objstore.ErrCorrupt, Err: cause}
	}
	info.Key, info.ETag = o.Key, o.ETag
	return info, err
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

func (b *viewBucket) Capabilities() objstore.Capabilities { return b.copies.Capabilities() }

func (b *viewBucket) Name() string { return b.name }
