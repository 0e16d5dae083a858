package formatlevel

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/objstore"
)

// Oldest is the lowest level at which this version writes.
const Oldest = Release07

// OlderProcesses says what happens if a process of an excluded release is seen on the catalog.
// One that is not seen is always fenced: its next transaction fails.
type OlderProcesses int

const (
	// RefuseIfSeen changes nothing, and fails with forgotten.ErrOlderProcess.
	RefuseIfSeen OlderProcesses = iota
	// Fence excludes the process anyway.
	Fence
)

// The sessions of a process that has just stopped, and those of one that is starting, can pass for
// an older release's for a moment.
const (
	excludeTries = 4
	excludePause = time.Second
)

// Migrate raises a deployment below Oldest to that level, and applies its pending forced deletes.
// Everything that opens a deployment for writing calls it before its first write. After an error or a
// crash, the next call completes it. A deployment that needs nothing costs three queries, and no bucket request.
func Migrate(ctx context.Context, cat catalog.Catalog, classes objstore.Classes, older OlderProcesses) error {
	if err := explain(migrate(ctx, cat, classes, older)); err != nil {
		return err
	}
	// Release 0.7.0 raised the level without this step, so the level does not show that it is done.
	return ApplyForcedDeletes(ctx, journal.New(cat, classes).Catalog(), witness.New(cat, classes), nil)
}

// MigrateRebuilt is Migrate for a catalog that a rebuild is filling. It does not wait for older processes,
// which the rebuild has stopped, and leaves the forced deletes to the next writable open.
func MigrateRebuilt(ctx context.Context, cat catalog.Catalog, classes objstore.Classes) error {
	return explain(migrate(ctx, cat, classes, Fence))
}

func explain(err error) error {
	if errors.Is(err, forgotten.ErrOlderProcess) {
		err = fmt.Errorf("%w; if it belongs to another deployment in the same database, see docs/guides/upgrading.md", err)
	}
	if err != nil {
		return fmt.Errorf("migrate the deployment to format level 0.7.0: %w", err)
	}
	return nil
}

func migrate(ctx context.Context, cat catalog.Catalog, classes objstore.Classes, older OlderProcesses) error {
	level, err := Read(ctx, cat)
	if err != nil {
		return err
	}
	journaled := journal.New(cat, classes).Catalog()
	if level >= Oldest {
		return journal.Resume(ctx, journaled, func(key string) bool { return key == statetable.RebuildAfter06 })
	}
	epochs, err := cat.Topologies(ctx)
	if err != nil {
		return err
	}
	if len(epochs) == 0 { // no process serves it yet, so any that is seen has another deployment
		return raise(ctx, cat, Oldest, Fence)
	}
	started, err := journal.HasEntries(ctx, cat)
	if err != nil {
		return err
	}
	if !started {
		// The first checkpoint records the level. An entry from here would keep the auditor from
		// checking that a catalog without a witness is current before it writes that checkpoint.
		return raiseExisting(ctx, cat, older)
	}
	// A stale catalog or an unreachable bucket must leave the deployment to the older release.
	if err := witness.MonitorOf(cat, classes).Check(ctx); err != nil {
		return err
	}
	// A crash between the last commit and the batch's entry leaves a pending record for Resume.
	return journal.BatchResumable(ctx, func(ctx context.Context) error { return raiseExisting(ctx, journaled, older) })
}

// raiseExisting stores the level's records last, because they end the repetition of all steps.
func raiseExisting(ctx context.Context, cat catalog.Catalog, older OlderProcesses) error {
	if err := excludePatiently(ctx, cat, older); err != nil {
		return err
	}
	// The last checkpoint may be that of an older release, which has no events.
	if err := journal.RequestCheckpoint(ctx, cat); err != nil {
		return err
	}
	if err := cat.Audit(ctx, "upgrade", "format level", "raised to 0.7.0, so older releases refuse the deployment"); err != nil {
		return err
	}
	return record(ctx, cat, Oldest)
}

func excludePatiently(ctx context.Context, cat catalog.Catalog, older OlderProcesses) error {
	for try := 1; ; try++ {
		err := exclude(ctx, cat, Oldest, older)
		if !errors.Is(err, forgotten.ErrOlderProcess) || try == excludeTries {
			return err
		}
		if err := wakeup.Wait(ctx, excludePause); err != nil {
			return err
		}
	}
}
