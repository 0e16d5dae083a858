package auditor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/reap"
	"github.com/strandline/strandline/segment"
)

// eraseEvery is short enough for a purge's deadline, which is three read graces and a rewrite.
func eraseEvery(readGrace time.Duration) time.Duration { return readGrace / 8 }

// eraseNames removes forgotten streams from the journal and the trim records, and reports whether
// none is left there. It rewrites both, so it runs at most once per eraseEvery across all auditors.
func (a *Auditor) eraseNames(ctx context.Context) (done bool, _ error) {
	pending, err := a.Catalog.GetState(ctx, forgotten.UnerasedKey)
	if errors.Is(err, catalog.ErrNotFound) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	grace, err := a.readGrace(ctx)
	if err != nil {
		return false, err
	}
	err = a.Catalog.LeaseDuty(ctx, catalog.Holder{Duty: catalog.DutyPurge, ID: "erase", Owner: a.uniqueOwner()}, eraseEvery(grace))
	if err == nil {
		err = a.rewriteRecords(ctx, pending.Version)
	}
	if err == nil {
		_, err = a.Catalog.UpdateState(ctx, catalog.StateChange{Key: pending.Key, Expect: pending.Version, Delete: true})
	}
	if errors.Is(err, catalog.ErrConflict) || errors.Is(err, errHeld) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("erase the names of forgotten streams: %w", err)
	}
	return true, nil
}

// rewriteRecords starts with the journal, whose old entries list rows that only a trim explains.
func (a *Auditor) rewriteRecords(ctx context.Context, request int64) error {
	horizon, err := forgotten.Load(ctx, a.Catalog)
	if err != nil {
		return err
	}
	// An earlier call may have begun this request, so the horizon must not be newer than it.
	if pending, err := a.Catalog.GetState(ctx, forgotten.UnerasedKey); err == nil {
		request = pending.Version
	} else if !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	if done, err := journal.New(a.Catalog, a.Classes).Replace(ctx, request); err != nil || !done {
		return cmp.Or(err, errHeld)
	}
	rows, err := a.Catalog.Chains(ctx)
	for i := range rows { // a chain that fails does not stop the others
		err = cmp.Or(err, reap.EraseTrims(ctx, a.trimmer, rows[i].Chain, horizon, a.Catalog))
	}
	return err
}

// eraseLateTrims removes forgotten streams from trim records that arrived after the last rewrite.
func (a *Auditor) eraseLateTrims(ctx context.Context, chain segment.Chain) error {
	horizon, err := forgotten.Load(ctx, a.Catalog)
	if err != nil || len(horizon.Lasts()) == 0 {
		return err
	}
	// While a request is pending, the journal may need these trims. eraseNames then removes them.
	if _, err := a.Catalog.GetState(ctx, forgotten.UnerasedKey); !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	return reap.EraseTrims(ctx, a.trimmer, chain, horizon, a.Catalog)
}

// forgetPurged forgets those of the streams that are finished, with their cursors. The search has
// found none of their rows in an object. It reports whether their names are erased.
func (p *purge) forgetPurged(ctx context.Context, streams []catalog.Stream) (erased bool, _ error) {
	if err := forgotten.RecordPurges(ctx, p.Catalog, streams); err != nil {
		return false, err
	}
	f, err := p.newFinished(ctx)
	for i := 0; err == nil && i < len(streams); i++ {
		if s := &streams[i]; s.Last.Less(s.LiveFrom) { // the search covered all its rows
			err = f.consider(ctx, s)
		}
	}
	if err == nil && len(f.streams) > 0 {
		f.reason = forgotten.Purged
		err = f.erase(ctx)
	}
	if err != nil {
		return false, err
	}
	return p.eraseNames(ctx)
}

// erase removes the streams last, because after a crash only the catalog has their names.
func (f *finished) erase(ctx context.Context) error {
	// A consumer that polls can create its cursor again for as long as the stream exists.
	for _, step := range []func(context.Context) error{f.keepPartitions, f.eraseFromCatalog, f.eraseKeyLists, f.eraseCursors, f.forgetAll, f.eraseCursors} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// eraseCursors keeps a stream whose cursor shows that the name is in use again.
func (f *finished) eraseCursors(ctx context.Context) error {
	return streamops.EachCursor(ctx, f.Catalog, func(name string, next segment.Pos, remove catalog.StateChange) error {
		s, purged := f.streams[name]
		if !purged {
			return nil
		}
		if c, _ := f.chainOf(&s); catalog.EffectiveLiveFrom(s.LiveFrom, c, f.watermarks[c]).Less(next) {
			delete(f.streams, name)
			return nil
		}
		_, err := f.Catalog.UpdateState(ctx, remove, forgotten.MarkUnerased())
		return err
	})
}

func (f *finished) eraseKeyLists(ctx context.Context) error {
	return f.dropKeyLists(ctx, slices.Sorted(maps.Keys(f.streams)))
}
