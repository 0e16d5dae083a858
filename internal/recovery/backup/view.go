package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/strandline/strandline/internal/bucket/overlay"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/objstore"
)

// View shows a snapshot in a backup, which it never changes.
type View struct {
	*snapshot.View

	from     *Destination
	manifest *Manifest
	filter   Filter
}

// OpenView returns the view of the objects that the selected streams need.
func (d *Destination) OpenView(m *Manifest, f Filter) (*View, error) {
	return d.OpenViewOn(d.Copies(), m, f, snapshot.ViewOptions{})
}

// OpenViewOn is OpenView for a caller that wraps d.Copies.
func (d *Destination) OpenViewOn(contents snapshot.Contents, m *Manifest, f Filter, o snapshot.ViewOptions) (*View, error) {
	o.Shows = f.Needs
	view, err := m.OpenView(contents, o)
	if err != nil {
		return nil, err
	}
	return &View{View: view, from: d, manifest: m, filter: f}, nil
}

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
		if !snapshot.StoresRows(damaged.Key) {
			return nil, fmt.Errorf("%w: %s in snapshot %s: %s; use another snapshot", ErrDamaged, damaged.Key, v.manifest.ID, damaged.Reason)
		}
	}
	v.filter.Narrow(report)
	return report, nil
}

// Copies reads the backup's objects. One whose copy is missing or truncated reads as corrupt, never as absent.
func (d *Destination) Copies() snapshot.Contents { return copies{d.Store.CountedDriver()} }

type copies struct{ driver overlay.Source }

func (c copies) Get(ctx context.Context, o *snapshot.Object, r objstore.Range) (io.ReadCloser, objstore.Info, error) {
	body, info, getErr := c.driver.Get(ctx, DataKey(*o), r, "")
	info, err := asOriginal(o, info, getErr)
	if err != nil && getErr == nil {
		return nil, info, errors.Join(err, body.Close())
	}
	return body, info, err
}

func (c copies) Head(ctx context.Context, o *snapshot.Object) (objstore.Info, error) {
	info, err := c.driver.Head(ctx, DataKey(*o))
	return asOriginal(o, info, err)
}

func (c copies) Capabilities(int) objstore.Capabilities { return c.driver.Capabilities() }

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
