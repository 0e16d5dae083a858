package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// ErrTargetInUse means that a restore would overwrite a bucket's objects or a catalog.
var ErrTargetInUse = errors.New("cannot restore here")

var errCatalogGone = fmt.Errorf("%w: the new catalog has disappeared; run strandline rebuild", check.ErrNoDeployment)

// Work sets the concurrency and the progress reports of an operation. The zero value is usable.
type Work struct {
	// Concurrency limits the requests in flight. With 1 their order is fixed.
	Concurrency int
	// Progress is called as rebuild.Options.Progress is.
	Progress func(step string, done, total int)
	// Meter counts the objects that are copied or read.
	Meter *objcopy.Meter
}

func (w Work) announce(step string) {
	if w.Progress != nil {
		w.Progress(step, 0, 0)
	}
}

// RestoreRequest says what to restore.
type RestoreRequest struct {
	Work
	Choice Choice
	Filter Filter
	// KeepID keeps the deployment ID and rebuilds from the surviving catalog, so later deletes stay in effect.
	KeepID bool
	// SkipDamaged omits the objects whose copies are missing or corrupt, instead of failing.
	SkipDamaged bool
	// IncludeUnsearched keeps the rows that were already deleted when a later erasure ran.
	IncludeUnsearched bool
	// Started, if set, is called once the target has been accepted.
	Started func(snapshot Moment, resumed bool)
}

// RestoreTarget is where a restore writes.
type RestoreTarget struct {
	Classes objstore.Classes
	NewID   func() segment.UUID
	// WithCatalog calls use with the catalog that Rebuild would replace, or with nil if there is none.
	WithCatalog func(ctx context.Context, use func(catalog.Catalog) error) error
	// WithWritableCatalog is needed if the catalog of WithCatalog is read-only.
	WithWritableCatalog func(ctx context.Context, use func(catalog.Catalog) error) error
	// RefuseLive fails if a process uses the surviving catalog. Only KeepID needs it.
	RefuseLive func(context.Context, catalog.Catalog) error
	// CheckBuckets, if set, runs before the first write.
	CheckBuckets func(context.Context) error
	// Rebuild runs rebuild.Run on Classes.
	Rebuild func(context.Context) (*rebuild.Report, error)
}

// Restored is the result of a restore.
type Restored struct {
	Snapshot      Moment `json:"snapshot"`
	Resumed       bool   `json:"resumed"`
	CopiedObjects int    `json:"copied_objects"`
	CopiedBytes   int64  `json:"copied_bytes"`
	// Skipped lists the objects that were left out as damaged, and those that were already damaged in the source.
	Skipped []rebuild.Damaged `json:"not_restored,omitempty"`
	// KeptAs is where RestoreInto left the catalog that it replaced.
	KeptAs string `json:"previous_catalog,omitempty"`
	*rebuild.Report
}

// Lossy reports whether rows or records of the snapshot may be missing, or erased rows may have returned.
func (r *Restored) Lossy() bool {
	return len(r.Skipped)+len(r.Unsearched) > 0 || r.ErasureDoubt != "" || !r.Exact()
}

// restore is one run of Restore.
type restore struct {
	RestoreRequest
	from   *Destination
	target RestoreTarget
	home   *objstore.Store // the first standard bucket

	record     restoreRecord
	recordETag string
	stage      restoreStage
	generation uint32 // the highest of the snapshot's and the surviving catalog's
	result     Restored
}

// Restore copies a snapshot into empty buckets and rebuilds the catalog. After a failure at any point,
// the same call continues with the same snapshot, unless the error is ErrPruned.
func (d *Destination) Restore(ctx context.Context, target RestoreTarget, req RestoreRequest) (*Restored, error) {
	standard, err := target.Classes.Set(string(segment.ClassStandard))
	if err != nil {
		return nil, err
	}
	r := &restore{RestoreRequest: req, from: d, target: target, home: standard.First()}
	for _, step := range []func(context.Context) error{r.readRecord, r.readStage, r.copySnapshot, r.rebuildCatalog, r.eraseAgain, r.deleteRecord} {
		if err := step(ctx); err != nil {
			return nil, r.explainFailure(ctx, err)
		}
	}
	r.result.Snapshot, r.result.Skipped = r.record.Snapshot, r.record.Skipped
	return &r.result, nil
}

func (r *restore) reportStart() {
	if r.Started != nil {
		r.Started(r.record.Snapshot, r.result.Resumed)
	}
}

// rebuildCatalog checks the target again, because the copy can take hours.
func (r *restore) rebuildCatalog(ctx context.Context) error {
	if err := r.readStage(ctx); err != nil {
		return err
	}
	if err := r.checkCatalog(ctx); err != nil {
		return err
	}
	run := r.target.Rebuild
	if r.stage == stageRebuilt {
		run = r.repeatReport
	}
	report, err := run(ctx)
	if err != nil {
		return fmt.Errorf("%w; the objects are copied, so run the same command again to continue", err)
	}
	r.Filter.Narrow(report)
	r.result.Report = report
	return r.noteUnmatchedPrefixes(ctx)
}

// repeatReport finds the losses of a run that was killed after its rebuild. It only reads, since the deployment may be running.
func (r *restore) repeatReport(ctx context.Context) (*rebuild.Report, error) {
	report, err := rebuild.Run(ctx, rebuild.Options{
		Classes: r.target.Classes, DryRun: true, Concurrency: r.Concurrency, Progress: r.Progress,
		Now: func() time.Time { return r.record.Snapshot.Finished }, NewID: r.target.NewID,
	})
	if err != nil {
		return nil, err
	}
	// These fields describe a further rebuild.
	report.DryRun, report.InDoubt, report.OffsetGaps = false, nil, nil
	report.Generation, report.Epoch = report.Generation-1, max(report.Epoch, 1)-1
	report.Notes = []string{"An earlier run had already finished. To list the transactions that it undid, run strandline backup verify " +
		r.from.Store.Name() + " --json --snapshot " + r.record.Snapshot.ID + "."}
	return report, nil
}

func (r *restore) noteUnmatchedPrefixes(ctx context.Context) error {
	if len(r.Filter.Prefixes) == 0 {
		return nil
	}
	return r.target.WithCatalog(ctx, func(cat catalog.Catalog) error {
		if cat == nil {
			return errCatalogGone
		}
		for _, prefix := range r.Filter.Prefixes {
			found, err := cat.LiveStreams(ctx, prefix, "", 1)
			if err != nil {
				return err
			}
			if len(found) == 0 {
				r.result.Notes = append(r.result.Notes, fmt.Sprintf("No stream in this snapshot starts with %q. Check --only and --at.", prefix))
			}
		}
		return nil
	})
}

// checkCatalog accepts an empty catalog, the one that this restore created and, with KeepID, the
// snapshot's own if no process uses it.
func (r *restore) checkCatalog(ctx context.Context) error {
	return r.target.WithCatalog(ctx, func(cat catalog.Catalog) error {
		if cat == nil {
			return r.checkEmptyCatalog()
		}
		settings, err := cat.Settings(ctx)
		if errors.Is(err, catalog.ErrNotFound) {
			return r.checkEmptyCatalog()
		}
		if err != nil {
			return fmt.Errorf("check that the catalog is empty: %w", err)
		}
		if settings.Deployment != r.record.Deployment {
			return r.catalogInUse(settings.Deployment)
		}
		if !r.KeepID || r.stage == stageRebuilt {
			return nil
		}
		generation, err := catalog.Generation(ctx, cat)
		if err != nil {
			return fmt.Errorf("read the surviving catalog: %w", err)
		}
		r.generation = max(r.generation, generation)
		return r.target.RefuseLive(ctx, cat)
	})
}

func (r *restore) checkEmptyCatalog() error {
	if r.stage == stageRebuilt {
		return fmt.Errorf("%w: the restore into %s has finished with another catalog; pass that one as --catalog", ErrTargetInUse, r.home.Name())
	}
	// A rebuild saves the surviving catalog's records in the bucket before it replaces that catalog.
	if r.KeepID && r.stage < stageRebuilding {
		return fmt.Errorf("%w: --keep-id needs the surviving catalog of deployment %s, but the catalog is empty; check --catalog, or omit --keep-id",
			check.ErrNoDeployment, r.record.Deployment)
	}
	return nil
}

func (r *restore) catalogInUse(deployment segment.UUID) error {
	if deployment == r.record.Snapshot.Deployment {
		return fmt.Errorf("%w: the catalog belongs to the deployment that was backed up; choose an empty --catalog or --catalog-schema, or pass --keep-id if only its bucket is lost", ErrTargetInUse)
	}
	return fmt.Errorf("%w: the catalog belongs to another deployment, %s; check --catalog and --catalog-schema", ErrTargetInUse, deployment)
}
