package packing

import (
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// Stage is the value of statetable.RebuildPacked.
type Stage string

// The stages, in order.
const (
	Needed  Stage = "needed" // there is no record
	Allowed Stage = "allowed"
	Done    Stage = "done" // older releases refuse the catalog
)

// Read returns the deployment's stage.
func Read(ctx context.Context, cat catalog.Catalog) (Stage, error) {
	r, err := cat.GetState(ctx, statetable.RebuildPacked)
	if errors.Is(err, catalog.ErrNotFound) {
		return Needed, nil
	}
	return Stage(r.Value), err
}

// Allow precedes the creation of a deployment's first epoch.
func Allow(ctx context.Context, cat catalog.Catalog) error {
	_, err := cat.UpdateState(ctx, catalog.StateChange{Key: statetable.RebuildPacked, Value: []byte(Allowed)})
	if errors.Is(err, catalog.ErrConflict) {
		return nil
	}
	return err
}

// Apply upgrades a journaled catalog. It can be repeated. The error may be forgotten.ErrOlderProcess.
func Apply(ctx context.Context, cat catalog.Catalog) error {
	set := func(ctx context.Context, stage Stage) error {
		_, err := cat.UpdateState(ctx, catalog.StateChange{Key: statetable.RebuildPacked, Value: []byte(stage), Expect: catalog.AnyVersion})
		return err
	}
	// The level must survive a rebuild before any writer finds Done.
	err := journal.Batch(ctx, func(ctx context.Context) error {
		if err := formatlevel.RaiseTo04(ctx, cat); err != nil {
			return err
		}
		return set(ctx, Allowed)
	})
	if err != nil {
		return err
	}
	return set(ctx, Done)
}
