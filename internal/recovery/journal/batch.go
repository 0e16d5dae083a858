package journal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// batch collects committed changes. Its entry reads each one again after the witness has
// advanced, because a failover before that point goes unnoticed.
type batch struct {
	mu       sync.Mutex
	journal  *Journal // set once the catalog is known to be current
	trims    map[string]segment.Pos
	state    map[string]int64 // versions; 0 for a deleted record
	pending  map[string]int64 // versions; see Resume
	lost     []catalog.Ref
	chains   []catalog.ChainRow     // for their watermarks, or the consumers of closed ones
	settings []func(*Settings) bool // whether a change is in effect
	purges   []string               // marker IDs
	events   []Event
	repeats  bool // see BatchRepeatable
	founds   bool // the first epoch was created
	locking  bool // see BatchUnderLock
	toCheck  *Journal

	resumable atomic.Bool // see BatchResumable
}

// batchKey is a context value because a batch collects the calls of every catalog.Catalog method
// that a request makes, at any depth.
type batchKey struct{}

// Batch runs fn and then writes one entry for all changes that fn made with its context on a
// catalog from Journal.Catalog, even if fn fails. Those changes may be concurrent. Writes to
// durable state records are included; outside a batch they are left to Maintain.
func Batch(ctx context.Context, fn func(context.Context) error) error {
	return runBatch(ctx, false, fn)
}

// BatchRepeatable is Batch for changes that are made again without an operator if a rebuild undoes
// them. Its entry is not linked, which saves a PUT.
func BatchRepeatable(ctx context.Context, fn func(context.Context) error) error {
	return runBatch(ctx, true, fn)
}

// ErrUnchecked is how a change in BatchUnderLock fails before it has had any effect.
var ErrUnchecked = errors.New("the catalog has not been compared with the bucket yet")

// BatchUnderLock is BatchResumable for a function that takes a lock, and must not wait for the bucket with it.
// Its first change fails with ErrUnchecked, which fn returns. It then runs again, after the bucket was read.
func BatchUnderLock(ctx context.Context, fn func(context.Context) error) error {
	return BatchResumable(ctx, func(ctx context.Context) error {
		b := batchOf(ctx)
		b.locking = true
		err := fn(ctx)
		if b.locking = false; !errors.Is(err, ErrUnchecked) {
			return err
		}
		if err := b.toCheck.witness.Check(ctx); err != nil {
			return err
		}
		b.journal = b.toCheck
		return fn(ctx)
	})
}

func runBatch(ctx context.Context, repeats bool, fn func(context.Context) error) error {
	if batchOf(ctx) != nil {
		return fn(ctx)
	}
	b := &batch{trims: map[string]segment.Pos{}, state: map[string]int64{}, pending: map[string]int64{}, repeats: repeats}
	failed := fn(context.WithValue(ctx, batchKey{}, b))
	if len(b.trims)+len(b.state)+len(b.lost)+len(b.chains)+len(b.settings)+len(b.purges)+len(b.events) == 0 {
		return failed
	}
	err := b.write(ctx)
	if err == nil {
		b.clearPending(ctx)
	} else if len(b.events) > 0 {
		b.journal.MarkMissedEvents(ctx)
	}
	if errors.Is(err, objstore.ErrDenied) {
		effect := "the change took effect"
		if len(b.trims) > 0 {
			effect = "the rows are deleted"
		}
		err = fmt.Errorf("%s, but the bucket refused to record it, so a rebuild could undo it; repeat it with write access to the bucket: %w", effect, err)
	} else if err != nil {
		err = fmt.Errorf("the change may have taken effect, but is not recorded in the bucket; repeat it: %w", err)
	}
	if errors.Is(failed, catalog.ErrNotFound) { // a caller would take that for a completed delete
		return cmp.Or(err, failed)
	}
	return cmp.Or(failed, err)
}

// write ends by consulting the witness, because a rebuild that has started may have listed the
// journal before this entry.
func (b *batch) write(ctx context.Context) (err error) {
	fill := func(e *entry) error { return b.fill(ctx, e) }
	switch {
	case b.founds:
		err = b.journal.writeFirst(ctx, fill)
	case b.repeats:
		err = b.journal.write(ctx, false, fill)
	default:
		return b.journal.writeLinked(ctx, fill)
	}
	if err != nil {
		return err
	}
	return b.journal.witness.Check(ctx)
}

func batchOf(ctx context.Context) *batch {
	b, _ := ctx.Value(batchKey{}).(*batch)
	return b
}

// change commits one change, unless the catalog is stale, and notes its result in a batch.
func change[T any](ctx context.Context, j *Journal, commit func() (T, error), note func(*batch, T)) (result T, err error) {
	err = Batch(ctx, func(ctx context.Context) (err error) {
		b := batchOf(ctx)
		b.mu.Lock()
		checked := b.journal != nil
		b.mu.Unlock()
		if !checked && b.locking {
			b.toCheck = j
			return ErrUnchecked
		}
		if !checked {
			if err := j.witness.Check(ctx); err != nil {
				return err
			}
		}
		if result, err = commit(); err != nil && !errors.Is(err, catalog.ErrConflict) {
			return err
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.journal = j; err == nil { // the retry after a conflict does not read the bucket again
			note(b, result)
		}
		return err
	})
	return result, err
}

func (b *batch) fill(ctx context.Context, e *entry) error {
	for _, add := range []func(context.Context, *entry) error{b.addSettings, b.addTrims, b.addPurges, b.addLosses, b.addState, b.addChains, b.addEvents} {
		if err := add(ctx, e); err != nil {
			return err
		}
	}
	return nil
}

func (b *batch) addSettings(ctx context.Context, e *entry) (err error) {
	if len(b.settings) == 0 {
		return nil
	}
	if e.record.Settings, err = readSettings(ctx, e.cat); err != nil {
		return err
	}
	for _, inEffect := range b.settings {
		if !inEffect(e.record.Settings) {
			return ErrUndone
		}
	}
	return nil
}

func (b *batch) addTrims(ctx context.Context, e *entry) error {
	var trimmed []catalog.Stream
	for names := range slices.Chunk(slices.Sorted(maps.Keys(b.trims)), pageSize) {
		streams, err := e.cat.FindStreams(ctx, names)
		if err != nil {
			return err
		}
		if len(streams) < len(names) {
			return ErrUndone
		}
		ends, err := e.endsOfEmptied(ctx, streams)
		if err != nil {
			return err
		}
		for i := range streams {
			if streams[i].LiveFrom.Less(b.trims[streams[i].Name]) {
				return ErrUndone
			}
			err := e.addStream(&streams[i])
			if r, ok := ends[topic.EndKey(streams[i].Name)]; ok && err == nil {
				err = e.addState(State{Key: []byte(r.Key), Value: r.Value})
			}
			if err != nil {
				return err
			}
		}
		trimmed = append(trimmed, slices.DeleteFunc(streams, func(s catalog.Stream) bool { return s.Deleted })...)
	}
	return e.addTermsOf(ctx, trimmed)
}

// addTermsOf records the terms in which streams were trimmed. If all slots of a new owner are lost,
// nothing else tells a rebuild that a trim's position is not that of a quarantined row.
func (e *entry) addTermsOf(ctx context.Context, trimmed []catalog.Stream) error {
	if len(trimmed) == 0 {
		return nil
	}
	rows, err := e.cat.Chains(ctx)
	if err != nil {
		return err
	}
	shards, affected := map[segment.Epoch]uint32{}, map[segment.Chain]bool{}
	for i := range rows {
		shards[rows[i].Epoch]++
	}
	for _, s := range trimmed {
		if epoch := s.LiveFrom.Epoch; shards[epoch] > 0 {
			affected[segment.Chain{Epoch: epoch, Shard: segment.ShardOf(s.Name, shards[epoch])}] = true
		}
	}
	for i := range rows {
		if row := &rows[i]; affected[row.Chain] && row.Term > 1 {
			if err := e.addChain(&catalog.ChainRow{Chain: row.Chain, Term: row.Term}); err != nil {
				return err
			}
		}
	}
	return nil
}

// endsOfEmptied reads the saved ends of the partitions that have no rows left, so that their offsets
// continue without a gap after a rebuild.
func (e *entry) endsOfEmptied(ctx context.Context, streams []catalog.Stream) (map[string]catalog.StateRecord, error) {
	var keys []string
	for _, s := range streams {
		if s.Last.Less(s.LiveFrom) && topic.PrefixOf(s.Name) != "" {
			keys = append(keys, topic.EndKey(s.Name))
		}
	}
	return statetable.GetStates(ctx, e.cat, keys)
}

func (b *batch) addLosses(ctx context.Context, e *entry) error {
	for i := range b.lost {
		r := &b.lost[i]
		plan, err := e.cat.Plan(ctx, catalog.PlanRequest{Stream: r.Stream, From: r.LastPos(), To: r.LastPos(), Limit: 1})
		if err != nil {
			return err
		}
		if len(plan.Refs) > 0 && plan.Refs[0].Kind != catalog.RefLost {
			return ErrUndone
		}
	}
	return e.addSpans(b.lost)
}

func (b *batch) addState(ctx context.Context, e *entry) error {
	for keys := range slices.Chunk(slices.Sorted(maps.Keys(b.state)), pageSize) {
		stored, err := statetable.GetStates(ctx, e.cat, keys)
		if err != nil {
			return err
		}
		for _, key := range keys {
			r, exists := stored[key]
			if r.Version < b.state[key] || b.state[key] == 0 && exists {
				return ErrUndone
			}
			if err := e.addState(State{Key: []byte(key), Value: r.Value, Deleted: !exists}); err != nil {
				return err
			}
		}
	}
	return nil
}

func (b *batch) addChains(ctx context.Context, e *entry) error {
	for i := range b.chains {
		row, err := e.cat.Chain(ctx, b.chains[i].Chain)
		if err == nil && row.WatermarkSeq < b.chains[i].WatermarkSeq {
			return ErrUndone
		}
		if err == nil {
			err = e.addChain(&row)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
