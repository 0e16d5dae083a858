package bucketindex

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/footercache"
	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/recovery/snapshot"
	"github.com/strandline/strandline/objstore"
)

const (
	// maxAttempts is generous, because each repeat reads only the footers of new objects.
	maxAttempts = 8
	// footerCacheBytes holds the footers of several million stream objects.
	footerCacheBytes = 1 << 30
)

// errChanged ends an attempt. A rebuild cannot tell whether the snapshot is valid without the deleted object.
var errChanged = fmt.Errorf("%w: objects kept being deleted during indexing; try again", objstore.ErrUnavailable)

// errOmitted ends an attempt too. The next one requests the omitted objects by name.
var errOmitted = fmt.Errorf("%w: %w; %s", ErrIncomplete, objcopy.ErrOmitted, objcopy.OmittedAdvice)

// OfBuckets indexes the buckets of a deployment, which may be running.
func OfBuckets(ctx context.Context, classes objstore.Classes, o Options) (*Index, error) {
	b, err := newBuilder(classes, o)
	if err != nil {
		return nil, err
	}
	defer b.close()
	return buildComplete(o.Filter, "run strandline fsck --no-catalog for details, or read with the catalog", func(f backup.Filter) (*Index, error) {
		return b.build(ctx, f)
	})
}

// builder has what the attempts at one index share.
type builder struct {
	opts   Options
	dryRun bool // no catalog is needed

	source   *snapshot.Source
	records  *keptRecords
	cache    *footercache.Cache
	footers  *footercache.Versions
	taken    *snapshot.Snapshot // by the latest attempt
	prefetch *prefetch          // nil except during a listing
}

func newBuilder(classes objstore.Classes, o Options) (_ *builder, err error) {
	b := &builder{opts: o.withDefaults(), records: &keptRecords{}}
	b.source, err = snapshot.NewSource(snapshot.Options{
		Classes: classes, Keeper: b.records, Now: b.opts.Now, Concurrency: o.Concurrency,
		Listed: b.showListed, FoundData: b.queueFooter,
	})
	if err != nil {
		return nil, err
	}
	b.cache, err = footercache.Open(footerCacheBytes)
	if err != nil {
		return nil, fmt.Errorf("create a temporary file: %w; set TMPDIR to a writable directory", err)
	}
	b.footers = b.cache.Versions()
	return b, nil
}

func (b *builder) close() { _ = b.cache.Close() } // its contents are discarded

func (b *builder) showListed(objects int) { b.opts.Progress("Listing objects", objects, 0) }

func (b *builder) build(ctx context.Context, f backup.Filter) (x *Index, err error) {
	for range maxAttempts {
		if errors.Is(err, errChanged) {
			b.opts.Progress(StepRestart, 0, 0)
		}
		x, err = b.attempt(ctx, f)
		if !errors.Is(err, errChanged) && !errors.Is(err, errOmitted) {
			break
		}
	}
	return x, err
}

func (b *builder) attempt(ctx context.Context, f backup.Filter) (_ *Index, err error) {
	b.taken, err = b.takeSnapshot(ctx, f)
	if errors.Is(err, catalog.ErrRolledBack) { // a rebuild is running; this reader has no catalog that could be stale
		return nil, fmt.Errorf("%w: %s", objstore.ErrUnavailable, err.Error())
	}
	if errors.Is(err, snapshot.ErrUnstable) {
		return nil, fmt.Errorf("%w: %w", objstore.ErrUnavailable, err)
	}
	if err != nil {
		return nil, err
	}
	contents := &originals{source: b.source, kept: b.records.bodies}
	shows := func(key string) bool { return !onlyForWriters(key) && f.Needs(key) }
	view, err := b.taken.OpenView(contents, snapshot.ViewOptions{Shows: shows, NoWrites: b.dryRun, Store: b.opts.Store, Now: b.opts.Now})
	if err != nil {
		return nil, err
	}
	x := newIndex(b.taken, view, &b.opts)
	x.Report, err = b.rebuild(ctx, x, contents)
	if contents.changed.Load() {
		err = errChanged
	}
	if err == nil {
		err = b.findOmitted(ctx, x.Report, f)
	}
	if err != nil {
		return nil, errors.Join(err, x.Close())
	}
	contents.indexed.Store(true)
	x.CompleteAsOf = b.taken.CompleteUntil(x.Report.PublishedUntil())
	return x, nil
}

// findOmitted returns errOmitted if the listings lacked an object that the selected streams may need.
func (b *builder) findOmitted(ctx context.Context, report *rebuild.Report, f backup.Filter) error {
	f.Narrow(report)
	leads := report.Leads()
	leads.Keys = slices.Concat(leads.Keys, report.Expected(), b.source.TrimLeads(b.taken))
	found, err := b.source.FindOmitted(ctx, b.taken, leads)
	if found {
		return errOmitted
	}
	return err
}

// rebuild reads all footers even after an object has disappeared, so that the next attempt is short.
func (b *builder) rebuild(ctx context.Context, x *Index, contents *originals) (*rebuild.Report, error) {
	o := x.rebuildOptions(&b.opts)
	create := o.Create
	o.DryRun, o.ForReading, o.FetchTail = b.dryRun, !b.dryRun, b.readFooter
	o.Create = func(ctx context.Context) (catalog.Catalog, error) {
		if contents.changed.Load() {
			return nil, errChanged
		}
		return create(ctx)
	}
	return rebuild.Run(ctx, o)
}

func (b *builder) readFooter(ctx context.Context, view *objstore.Store, o objread.Object) (objread.Tail, error) {
	listed, err := view.Head(ctx, o.Key) // makes no request
	if err != nil {
		return objread.Tail{}, err
	}
	return b.footers.Footer(ctx, view, o, listed)
}
