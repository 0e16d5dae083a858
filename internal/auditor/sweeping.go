package auditor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
)

// sweepBuckets is the id of the sweep's marker for the buckets; those of chains
// stand for their strays.
const sweepBuckets = "buckets"

// runSweep runs what is due of the daily looks.
func (a *Auditor) runSweep(ctx context.Context) (int, error) {
	if err := a.ensureSweeps(ctx); err != nil {
		return 0, err
	}
	markers, err := a.take(ctx, catalog.DutySweep)
	if err != nil {
		return 0, err
	}
	swept := a.each(ctx, markers, a.sweepOne)
	return swept + a.expireRelayObjects(ctx), nil
}

func (a *Auditor) sweepOne(ctx context.Context, m catalog.Marker) (err error) {
	again := a.cfg.SweepEvery
	if m.ID == sweepBuckets {
		err = a.sweepAll(ctx, m)
	} else {
		again, err = a.sweepChain(ctx, m)
	}
	if err != nil {
		return err
	}
	a.ledger.outcome(string(catalog.DutySweep), "done", false)
	return a.Catalog.Postpone(ctx, m.MarkerRef, again, "")
}

// sweepAll looks for what nothing watches, in every bucket.
func (a *Auditor) sweepAll(ctx context.Context, _ catalog.Marker) error {
	const name = string(catalog.DutySweep)
	r, err := a.sweeper.RunOnce(ctx)
	if r.Relay > 0 {
		a.relay.ScheduleAll()
	}
	a.countAborts(name, r.Aborts)
	a.ledger.count(name, "reap-checks armed", r.Armed)
	a.ledger.keep(name, "unwatched", r.Unwatched)
	a.ledger.keep(name, "unknown shape", r.Unknown)
	if err != nil || len(r.Found) == 0 {
		return err
	}
	for _, f := range r.Found {
		a.Logger.Warn("sweep found an untracked key", "store", f.Store, "key", f.Key, "bytes", f.Size, "why", f.Reason)
	}
	return a.Catalog.Audit(ctx, "sweep", r.Found[0].Key, fmt.Sprintf("%d untracked keys, %d with an unknown format; the first: %s", r.Unwatched, r.Unknown, r.Found[0].Reason))
}

// sweepChain looks below one chain's trimmed cursor, and keeps its trim journal short. It
// returns when to look again.
func (a *Auditor) sweepChain(ctx context.Context, m catalog.Marker) (time.Duration, error) {
	const name = string(catalog.DutySweep)
	chain, err := catalog.ParseChainID(m.ID)
	if err != nil {
		return 0, err
	}
	r, err := a.trimmer.Strays(ctx, chain)
	a.ledger.count(name, "strays deleted", r.Deleted)
	a.ledger.keep(name, "young strays", r.Young)
	a.ledger.keep(name, "restored slots", r.Kept)
	f, foldErr := a.trimmer.Fold(ctx, chain)
	if foldErr == nil && f.Records > 0 {
		foldErr = a.eraseLateTrims(ctx, chain)
	}
	err = errors.Join(err, foldErr)
	a.ledger.count(name, "trim records folded", f.Folded)
	a.ledger.count(name, "trim records deleted", f.Deleted)
	if err != nil || r.Young == 0 {
		return a.cfg.SweepEvery, err
	}
	grace, err := a.readGrace(ctx)
	return min(grace, a.cfg.SweepEvery), err
}

// sweepIDs are the ids of all sweep markers.
func (a *Auditor) sweepIDs(ctx context.Context) (map[string]bool, error) {
	rows, err := a.Catalog.Chains(ctx)
	if err != nil {
		return nil, err
	}
	ids := map[string]bool{sweepBuckets: true}
	for i := range rows {
		ids[catalog.ChainID(rows[i].Chain)] = true
	}
	return ids, nil
}

// sweepNow makes the daily looks due: whoever asks for a sweep wants what fsck calls leaked
// gone now, the strays below trimmed too.
func (a *Auditor) sweepNow(ctx context.Context) error {
	ids, err := a.sweepIDs(ctx)
	if err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(ids)) {
		if err := a.Catalog.Arm(ctx, catalog.DutySweep, id, "", 0); err != nil {
			return err
		}
	}
	return nil
}

// ensureSweeps arms the standing markers that are missing: one for the buckets,
// one for each chain. Arming twice at once is harmless.
func (a *Auditor) ensureSweeps(ctx context.Context) error {
	a.mu.Lock()
	fresh := !a.ensured.IsZero() && a.rest(a.ensured.Add(a.cfg.Lease)) > 0
	a.mu.Unlock()
	if fresh {
		return nil
	}
	missing, err := a.sweepIDs(ctx)
	if err != nil {
		return err
	}
	if err := a.markersOf(ctx, catalog.DutySweep, func(m catalog.Marker) { delete(missing, m.ID) }); err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(missing)) {
		if err := a.Catalog.Arm(ctx, catalog.DutySweep, id, "", 0); err != nil {
			return err
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ensured = a.Clock()
	return nil
}
