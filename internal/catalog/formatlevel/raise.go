package formatlevel

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/forgotten"
)

// RaiseTo04 is for the features that raised the level on first use in release 0.4.0, and for no others.
// In a journal batch, the level survives a rebuild once that batch ends. It can be repeated.
// The error may be forgotten.ErrOlderProcess or errors.ErrUnsupported, and nothing has changed then.
func RaiseTo04(ctx context.Context, cat catalog.Catalog) error {
	return raise(ctx, cat, Release04, RefuseIfSeen)
}

// Upgrade raises a journaled catalog to the newest level, and records that in the bucket. Only
// strandline upgrade calls it. It can be repeated, and has the errors of RaiseTo04.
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
// A catalog that an older process already uses, or that cannot store a level, stays as it is. That
// is safe, because every feature raises or reads the level before it relies on it.
func Initialize(ctx context.Context, cat catalog.Catalog) error {
	err := raise(ctx, cat, Newest, RefuseIfSeen)
	cannotStore := errors.Is(err, errors.ErrUnsupported)
	if cannotStore || errors.Is(err, forgotten.ErrOlderProcess) {
		return nil
	}
	return err
}

// Restore gives a rebuilt catalog the level of the state records that were recovered for it.
// Older processes do not prevent that, because the data is already at that level.
func Restore(ctx context.Context, cat catalog.Catalog, state map[string][]byte) error {
	level := Of(state)
	if level == Release03 {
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
	schema := stored[to].schema
	schema.Force = older == Fence
	_, err := forgotten.Apply(ctx, cat, schema)
	return err
}

// record stores the state records of a level, in one transaction.
func record(ctx context.Context, cat catalog.Catalog, to Level) error {
	var records []catalog.StateChange
	for _, level := range stored[Release04 : to+1] {
		records = append(records, catalog.StateChange{Key: level.key, Value: []byte("true"), Expect: catalog.AnyVersion})
	}
	if to >= Release05 {
		records = append(records, catalog.StateChange{Key: statetable.WitnessAfter04, Value: []byte("true"), Expect: catalog.AnyVersion})
	}
	if to >= Release06 {
		records = append(records, catalog.StateChange{Key: statetable.RebuildPacked, Value: []byte("allowed"), Expect: catalog.AnyVersion})
	}
	_, err := cat.UpdateState(ctx, records...)
	return err
}
