package sim

import (
	"context"
	"errors"
	"io"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// recoveryPlants each disable a guard that matters only after a particular sequence of faults.
func recoveryPlants() []Plant {
	plant := func(name string, rule Rule, actions func(*script), hooks Hooks) Plant {
		return Plant{Name: "recovery: " + name, Rules: []Rule{rule}, tune: scripted(actions), plant: func(cfg *Config) { cfg.Hooks = hooks }}
	}
	above := func(wrap func(catalog.Catalog) catalog.Catalog) Hooks {
		return Hooks{Above: func(_ string, c catalog.Catalog) catalog.Catalog { return wrap(c) }}
	}
	blind := func(function string) Hooks {
		return Hooks{Requests: func(_ string, d objstore.Driver) objstore.Driver { return blindIn{d, function} }}
	}
	return []Plant{
		plant("a sweep deletes the only copy", ruleRebuild, sweepAfterRestore, blind("(*Sweeper).onlyCopy")),
		plant("a chain's end is not checked in the replica", "I8", slotOnlyInReplica, blind("absorb.pastEnd")),
		plant("a fence is voided despite its successor", ruleRollback, forgottenFence, blind("(*shardLog).continued")),
		plant("no witness check after a lease lapse", "I8", ownerThawsAfterRestore, blind("(*rollbackGuard).checkAfterLapse")),
		plant("a slot with rows is voided", "I1", forgottenVoid, above(func(c catalog.Catalog) catalog.Catalog { return voidsConflicts{c} })),
		plant("a shorter output counts as corrupt", ruleRollback, forgottenTrim, above(func(c catalog.Catalog) catalog.Catalog { return keepsRevision{c} })),
		plant("a verdict is not checked after its reads", "I1", restoreDuringVerdict, above(func(c catalog.Catalog) catalog.Catalog { return trustsVerdict{c} })),
		plant("an old auditor ignores the rebuild", "I2", oldProcessesOutliveRebuild, Hooks{
			Above: func(name string, c catalog.Catalog) catalog.Catalog {
				if name[0] != 'a' {
					return c
				}
				return hidesWitness{c}
			},
			Requests: blind("witness.CheckChain").Requests, // the head and the closing fence would stop it too
		}),
	}
}

// blindIn reports every object as missing to one function.
type blindIn struct {
	objstore.Driver
	function string
}

func (d blindIn) driver() objstore.Driver {
	if calledFrom(d.function) {
		return hasNothing{d.Driver}
	}
	return d.Driver
}

func (d blindIn) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	return d.driver().Get(ctx, key, r, ifMatch)
}

func (d blindIn) Head(ctx context.Context, key string) (objstore.Info, error) {
	return d.driver().Head(ctx, key)
}

// voidsConflicts voids any slot that does not continue its chain.
type voidsConflicts struct{ catalog.Catalog }

func (c voidsConflicts) AbsorbSlot(ctx context.Context, a catalog.Absorb) (catalog.Absorbed, error) {
	done, err := c.Catalog.AbsorbSlot(ctx, a)
	if !errors.Is(err, catalog.ErrConflict) {
		return done, err
	}
	a.Void, a.Reason, a.Refs, a.Consumers = true, err.Error(), nil, nil
	return c.Catalog.AbsorbSlot(ctx, a)
}

// keepsRevision fails a compaction instead of letting it try the next key.
type keepsRevision struct{ catalog.Catalog }

func (c keepsRevision) Announce(ctx context.Context, a catalog.Announce) (catalog.Intent, error) {
	if key, err := segment.ParseKey(a.Key); err == nil && key.Revision > 0 {
		return catalog.Intent{}, &segment.CorruptionError{File: a.Key, Reason: "the previous revision has other rows"}
	}
	return c.Catalog.Announce(ctx, a)
}

// hidesWitness turns every witness operation into a no-op.
type hidesWitness struct{ catalog.Catalog }

func (c hidesWitness) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	if prefix == witness.StateKey {
		return catalog.StatePage{}, witness.ErrNoWitness
	}
	return c.Catalog.ListState(ctx, prefix, after, limit)
}

// trustsVerdict passes both checks that follow the reads of a quarantine verdict.
type trustsVerdict struct{ catalog.Catalog }

const verdictFunction = "(*quarantineJudge).verdictOf"

func (c trustsVerdict) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	if calledFrom(verdictFunction) {
		return hidesWitness(c).ListState(ctx, prefix, after, limit)
	}
	return c.Catalog.ListState(ctx, prefix, after, limit)
}

// Slots also disables salvage's check for recovered rows, which would correct the verdict.
func (c trustsVerdict) Slots(ctx context.Context, chain segment.Chain, from segment.ID, limit int) ([]catalog.SlotRow, error) {
	if calledFrom("findRecovered") {
		return nil, nil
	}
	return c.Catalog.Slots(ctx, chain, from, limit)
}

func (c trustsVerdict) Chain(ctx context.Context, chain segment.Chain) (catalog.ChainRow, error) {
	if calledFrom(verdictFunction) && calledFrom("(*rollbackGuard).stillHas") {
		return catalog.ChainRow{Chain: chain, Term: ^segment.Term(0), AbsorbedEnd: ^segment.ID(0)}, nil
	}
	return c.Catalog.Chain(ctx, chain)
}
