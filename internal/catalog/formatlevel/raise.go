package formatlevel

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/forgotten"
)

// Upgrade raises a journaled catalog to the newest level, and records that in the bucket. Only
// strandline upgrade calls it. It can be repeated. After forgotten.ErrOlderProcess, nothing has changed.
func Upgrade(ctx context.Context, cat catalog.Catalog) error {
	return journal.Batch(ctx, func(ctx context.Context) error { return raise(ctx, cat, Newest, RefuseIfSeen) })
}

// ForceUpgrade is Upgrade, but fences the older processes that it sees.
func ForceUpgrade(ctx context.Context, cat catalog.Catalog) error {
	return journal.Batch(ctx, func(ctx context.Context) error { return raise(ctx, cat, Newest, Fence) })
}

// Initialize gives a catalog without epochs the newest level. The journal's first checkpoint, which
// is written with the first epoch, records it in the bucket.
//
// If a process of release 0.7.0 is seen, the catalog stays at the level that Migrate gave it.
func Initialize(ctx context.Context, cat catalog.Catalog) error {
	err := raise(ctx, cat, Newest, RefuseIfSeen)
	if errors.Is(err, forgotten.ErrOlderProcess) {
		return nil
	}
	return err
}

// Restore gives a rebuilt catalog the level of the state records that were recovered for it.
// Older processes do not prevent that, because the data is already at that level. A level below
// Oldest is left to Migrate.
func Restore(ctx context.Context, cat catalog.Catalog, state map[string][]byte) error {
	level := Of(state)
	if level < Oldest {
		return nil
	}
	return raise(ctx, cat, level, Fence)
}

func raise(ctx context.Context, cat catalog.Catalog, to Level, older OlderProcesses) error {
	if err := exclude(ctx, cat, to, older); err != nil {
		return err
	}
	// A crash here keeps older releases out before anything relies on it. The caller repeats both steps.
	return record(ctx, cat, to)
}

// exclude sets the schema version of a level.
func exclude(ctx context.Context, cat catalog.Catalog, to Level, older OlderProcesses) error {
	_, err := cat.ForgetStreams(ctx, catalog.ForgetBatch{Exclude06: true, Exclude07: to >= Release08, Force: older == Fence})
	return err
}

// record stores the state records of a level, in one transaction.
func record(ctx context.Context, cat catalog.Catalog, to Level) error {
	var records []catalog.StateChange
	for _, key := range keys[Release04 : to+1] {
		records = append(records, catalog.StateChange{Key: key, Value: []byte("true"), Expect: catalog.AnyVersion})
	}
	_, err := cat.UpdateState(ctx, records...)
	return err
}
