package bucketindex

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/internal/streams/erasesearch"
	"github.com/strandline/strandline/objstore"
)

// OfBackup indexes a snapshot in a backup.
func OfBackup(ctx context.Context, d *backup.Destination, m *backup.Manifest, o Options) (*Index, error) {
	contents := &prunableCopies{Contents: d.Copies(), from: d, id: m.ID}
	nextStep := "run strandline backup verify --snapshot " + m.ID + " for details, or choose another snapshot"
	x, err := buildComplete(o.Filter, nextStep, func(f backup.Filter) (*Index, error) {
		o.Filter = f
		return backupBuild{from: d, manifest: m, contents: contents, forReading: true}.run(ctx, o)
	})
	if err != nil {
		return nil, err
	}
	contents.indexed.Store(true)
	if err := x.checkSearched(); err != nil {
		return nil, errors.Join(err, x.Close())
	}
	return x, nil
}

func (x *Index) checkSearched() error {
	const next = "choose a later snapshot, or pass --include-unsearched (Options.IncludeUnsearched in Go)"
	if doubt := x.Report.ErasureDoubt; doubt != "" {
		return fmt.Errorf("%w: snapshot %s may have erased rows, because %s; %s", ErrUnsearched, x.Snapshot, doubt, next)
	}
	if streams := x.Report.Unsearched; len(streams) > 0 {
		return fmt.Errorf("%w: snapshot %s has rows of %s, such as %q, that were already deleted when a later erasure ran, so it could not search them; %s",
			ErrUnsearched, x.Snapshot, printable.Count(len(streams), "stream"), streams[0], next)
	}
	return nil
}

// AsRestored indexes a snapshot as a restore would leave it: open transactions are undone, and with
// leaveGap each partition skips offsets. The caller must check the report for losses.
func AsRestored(ctx context.Context, d *backup.Destination, m *backup.Manifest, leaveGap bool, o Options) (*Index, error) {
	return backupBuild{from: d, manifest: m, contents: d.Copies(), leaveGap: leaveGap}.run(ctx, o)
}

type backupBuild struct {
	from       *backup.Destination
	manifest   *backup.Manifest
	contents   snapshot.Contents
	forReading bool
	leaveGap   bool
}

func (b backupBuild) run(ctx context.Context, o Options) (*Index, error) {
	o = o.withDefaults()
	view, err := b.from.OpenViewOn(b.contents, b.manifest, o.Filter, snapshot.ViewOptions{Store: o.Store, Now: o.Now})
	if err != nil {
		return nil, err
	}
	x := newIndex(&b.manifest.Snapshot, view.View, &o)
	x.Snapshot = b.manifest.ID
	if err := b.fill(ctx, x, view, &o); err != nil {
		return nil, errors.Join(b.from.ExplainFailure(ctx, x.Snapshot, err), x.Close())
	}
	x.CompleteAsOf = cmp.Or(b.manifest.CompleteAsOf, x.AsOf)
	return x, nil
}

// fill creates the catalog, in which the erasures of the later snapshots apply too.
func (b backupBuild) fill(ctx context.Context, x *Index, view *backup.View, o *Options) (err error) {
	unsearched := rebuild.ReportUnsearched
	if o.IncludeUnsearched {
		unsearched = rebuild.IncludeUnsearched
	}
	if !o.NoRows {
		if err := b.from.CarryErasures(ctx, b.manifest, view.Classes, unsearched, o.Concurrency); err != nil {
			return err
		}
	}
	if x.Report, err = b.rebuild(ctx, view, x.rebuildOptions(o)); err != nil {
		return err
	}
	if !x.Report.HasLaterErasures() {
		return nil
	}
	_, err = erasesearch.EraseAgain(ctx, x.Catalog, x.Reads)
	return err
}

func (b backupBuild) rebuild(ctx context.Context, view *backup.View, o rebuild.Options) (*rebuild.Report, error) {
	if b.leaveGap {
		if err := backup.ReserveOffsets(ctx, view.Classes); err != nil {
			return nil, err
		}
	}
	o.ForReading, o.AcceptMarkedLosses = b.forReading, b.forReading
	return view.Rebuild(ctx, o)
}

// prunableCopies tells a reader whether a missing copy was pruned or is damage.
type prunableCopies struct {
	snapshot.Contents
	from    *backup.Destination
	id      string
	indexed atomic.Bool // until then, one check after the rebuild covers all reads
}

func (c *prunableCopies) Get(ctx context.Context, o *snapshot.Object, r objstore.Range) (io.ReadCloser, objstore.Info, error) {
	body, info, err := c.Contents.Get(ctx, o, r)
	if errors.Is(err, backup.ErrDamaged) && c.indexed.Load() {
		err = c.from.ExplainFailure(ctx, c.id, err)
	}
	if errors.Is(err, backup.ErrPruned) {
		err = outdated(o, "a prune deleted snapshot "+c.id)
	}
	return body, info, err
}
