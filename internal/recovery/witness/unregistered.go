package witness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/segment"
)

// An unregistered slot at a chain's end is an upload in flight, one that a crash interrupted, one that was
// stored during a catalog outage, or one whose registration a restore has undone. The last two have acknowledged
// rows, and a reader cannot tell them apart. So a read of its rows waits for the registration, and then fails.

const (
	// registerTime is how long a running writer gets to register a slot, or to replay a lost one.
	registerTime = 5 * time.Second
	registerPoll = 25 * time.Millisecond
)

// UnregisteredError means that a read would omit the rows of an uploaded slot. It matches
// catalog.ErrUnavailable. Unless it is temporary, it also matches catalog.ErrRolledBack, so that a client
// reports it instead of retrying without end. It is no verdict against the catalog: see IsStale.
type UnregisteredError struct {
	Key   string
	Shard segment.Shard
	// Temporary means that the shard's owner may be catching up after a catalog outage.
	Temporary bool
}

func (e *UnregisteredError) Error() string {
	if e.Temporary {
		return fmt.Sprintf("the uploaded segment %s is not in the catalog yet, as after a database outage; retry, and if this lasts, check that a writer serves shard %d", e.Key, e.Shard)
	}
	return fmt.Sprintf("the uploaded segment %s is not in the catalog, after a crash or a catalog restore; start the writer of shard %d, or run an auditor once its lease has ended", e.Key, e.Shard)
}

func (e *UnregisteredError) Unwrap() []error {
	if e.Temporary {
		return []error{catalog.ErrUnavailable}
	}
	return []error{catalog.ErrUnavailable, catalog.ErrRolledBack}
}

// pendingSlot is the last of a chain's unregistered slots, which may have rows.
type pendingSlot struct {
	chain      segment.Chain
	id         segment.ID
	firsts     map[string]segment.Seq // by stream; nil if there are several slots, which may have any stream
	shards     uint32                 // of its epoch
	base       segment.Seq            // the first seq that the catalog lacks
	noted      segment.ID             // the chain's AbsorbedEnd when it was found
	catchingUp atomic.Bool            // see UnregisteredError.Temporary
	deadline   time.Time
	logged     atomic.Bool
}

func (p *pendingSlot) err() *UnregisteredError {
	return &UnregisteredError{Key: segment.SlotKey(p.chain, p.id), Shard: p.chain.Shard, Temporary: p.catchingUp.Load()}
}

// noteRow records whether the chain's owner may be about to register the slot.
func (p *pendingSlot) noteRow(cat catalog.Catalog, row *catalog.ChainRow) {
	ownerActive := time.Now().Before(row.LeaseEnd) || row.AbsorbedEnd > p.noted
	p.catchingUp.Store(ownerActive && cat.Server().Separate())
}

// mayHaveRowsOf reports whether a read of a stream should see rows of the slots.
func (p *pendingSlot) mayHaveRowsOf(read subject) bool {
	first, has := p.firsts[read.stream]
	if p.firsts == nil {
		first, has = p.base, read.stream != "" && segment.ShardOf(read.stream, p.shards) == p.chain.Shard
	}
	endsBefore := read.to != segment.Pos{} && read.to.Less(segment.Pos{Epoch: p.chain.Epoch, Seq: first})
	return has && !endsBefore
}

// notePending remembers the unregistered slot that a check found, if any.
func (m *Monitor) notePending(t *Tail, shards uint32) {
	m.verdict.Lock()
	defer m.verdict.Unlock()
	c := t.Row.Chain
	if !t.HasRows() {
		delete(m.pending, c)
		return
	}
	p := &pendingSlot{chain: c, id: t.last.Slot.ID, shards: shards, base: t.Row.NextSeq, noted: t.Row.AbsorbedEnd, deadline: time.Now().Add(registerTime)}
	if was := m.pending[c]; was != nil && was.id == p.id && was.noted <= p.noted {
		return
	}
	if t.Unregistered == 1 {
		p.firsts = firstSeqs(t.last)
	}
	p.noteRow(m.cat, &t.Row)
	m.pending[c] = p
}

func firstSeqs(slot *segment.Footer) map[string]segment.Seq {
	firsts := map[string]segment.Seq{}
	for i := range slot.Chunks {
		if chunk := &slot.Chunks[i]; firsts[chunk.Stream] == 0 {
			firsts[chunk.Stream] = chunk.First
		}
	}
	return firsts
}

// noteRegistered forgets the chain's pending slot if the row has it.
func (m *Monitor) noteRegistered(row *catalog.ChainRow) {
	m.verdict.Lock()
	defer m.verdict.Unlock()
	if p := m.pending[row.Chain]; p != nil && (p.id < row.AbsorbedEnd || row.Closed) {
		delete(m.pending, row.Chain)
	}
}

// pendingFor returns the pending slots with rows that a read should see.
func (m *Monitor) pendingFor(read subject) (slots []*pendingSlot) {
	m.verdict.Lock()
	defer m.verdict.Unlock()
	for c, p := range m.pending {
		readsChain := read == subject{} || read.chain == c
		if readsChain || p.mayHaveRowsOf(read) {
			slots = append(slots, p)
		}
	}
	return slots
}

// Unregistered returns the slots that make reads fail, by key.
func (g *Guard) Unregistered(ctx context.Context) (slots []*UnregisteredError, _ error) {
	if err := g.admit(ctx, subject{}, time.Now()); err != nil {
		return nil, err
	}
	for _, p := range g.pendingFor(subject{}) {
		var slot *UnregisteredError
		if err := g.awaitSlot(ctx, p); errors.As(err, &slot) {
			slots = append(slots, slot)
		} else if err != nil {
			return nil, err
		}
	}
	slices.SortFunc(slots, func(a, b *UnregisteredError) int { return strings.Compare(a.Key, b.Key) })
	return slots, nil
}

func (g *Guard) awaitSlots(ctx context.Context, read subject) error {
	for _, p := range g.pendingFor(read) {
		if err := g.awaitSlot(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

func (g *Guard) awaitSlot(ctx context.Context, p *pendingSlot) error {
	for wait := registerPoll; ; wait = min(2*wait, trustFor) {
		row, err := g.cat.Chain(ctx, p.chain)
		if err != nil {
			return err
		}
		if p.id < row.AbsorbedEnd || row.Closed {
			g.noteRegistered(&row)
			return nil
		}
		p.noteRow(g.cat, &row)
		if time.Since(p.deadline) > g.delays().ForBoth(0) {
			break
		}
		if wakeup.Wait(ctx, wait) != nil {
			return fmt.Errorf("%w: wait for a segment to be registered: %w", catalog.ErrUnavailable, context.Cause(ctx))
		}
	}
	if !p.catchingUp.Load() && !p.logged.Swap(true) {
		g.log.Warn("a shard's last uploaded segment is not in the catalog, after a crash or a catalog restore; reads of its rows fail until a writer or an auditor registers it", "key", p.err().Key)
	}
	return p.err()
}

// registeredKey is a context value because it must reach the guard through the wrappers in between,
// from any catalog call. Without it, the guard is only stricter.
type registeredKey struct{}

// RegisteredOnly returns cat for a caller that works on registered slots alone, such as an auditor.
// A Guard below it does not make it wait for an unregistered one.
func RegisteredOnly(cat catalog.Catalog) catalog.Catalog {
	return verbs.Around(cat, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
		return do(WithRegisteredOnly(ctx))
	})
}

// WithRegisteredOnly is RegisteredOnly for the calls that use the returned context.
func WithRegisteredOnly(ctx context.Context) context.Context {
	return context.WithValue(ctx, registeredKey{}, true)
}
