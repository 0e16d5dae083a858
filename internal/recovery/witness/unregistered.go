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

// One unregistered slot at a chain's end is an upload in flight, one that a crash interrupted, or
// one whose registration a restore has undone. Only the last has acknowledged rows, but a reader
// cannot tell them apart. So a read of its rows waits for the registration, and then fails.

const (
	// registerTime is how long a running writer gets to register a slot, or to replay a lost one.
	registerTime = 5 * time.Second
	registerPoll = 25 * time.Millisecond
)

// UnregisteredError means that a read would omit the rows of an uploaded slot. It matches
// catalog.ErrUnavailable, and catalog.ErrRolledBack so that a client reports it instead of retrying
// without end. It is no verdict against the catalog: see IsStale.
type UnregisteredError struct {
	Key   string
	Shard segment.Shard
}

func (e *UnregisteredError) Error() string {
	return fmt.Sprintf("the uploaded segment %s is not in the catalog, after a crash or a catalog restore; start the writer of shard %d, or run an auditor once its lease has ended", e.Key, e.Shard)
}

func (*UnregisteredError) Unwrap() []error {
	return []error{catalog.ErrUnavailable, catalog.ErrRolledBack}
}

// pendingSlot is an unregistered slot with rows.
type pendingSlot struct {
	chain    segment.Chain
	id       segment.ID
	firsts   map[string]segment.Seq // by stream
	deadline time.Time
	logged   atomic.Bool
}

func (p *pendingSlot) err() *UnregisteredError {
	return &UnregisteredError{segment.SlotKey(p.chain, p.id), p.chain.Shard}
}

// notePending remembers the unregistered slot that a check found, if any.
func (m *Monitor) notePending(t *Tail) {
	m.verdict.Lock()
	defer m.verdict.Unlock()
	c := t.Row.Chain
	if !t.HasRows() {
		delete(m.pending, c)
		return
	}
	p := &pendingSlot{chain: c, id: t.Row.AbsorbedEnd, firsts: map[string]segment.Seq{}, deadline: time.Now().Add(registerTime)}
	if was := m.pending[c]; was != nil && was.id == p.id {
		return
	}
	for i := range t.first.Chunks {
		if chunk := &t.first.Chunks[i]; p.firsts[chunk.Stream] == 0 {
			p.firsts[chunk.Stream] = chunk.First
		}
	}
	m.pending[c] = p
}

// noteRegistered forgets the chain's pending slot if the row has it.
func (m *Monitor) noteRegistered(row *catalog.ChainRow) {
	m.verdict.Lock()
	defer m.verdict.Unlock()
	if p := m.pending[row.Chain]; p != nil && p.id < row.AbsorbedEnd {
		delete(m.pending, row.Chain)
	}
}

// pendingFor returns the pending slots with rows that a read should see.
func (m *Monitor) pendingFor(read subject) (slots []*pendingSlot) {
	m.verdict.Lock()
	defer m.verdict.Unlock()
	for c, p := range m.pending {
		first, has := p.firsts[read.stream]
		endsBefore := read.to != segment.Pos{} && read.to.Less(segment.Pos{Epoch: c.Epoch, Seq: first})
		readsChain := read == subject{} || read.chain == c
		readsRows := has && !endsBefore
		if readsChain || readsRows {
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
		if p.id < row.AbsorbedEnd {
			g.noteRegistered(&row)
			return nil
		}
		if time.Since(p.deadline) > g.delays().ForBoth(0) {
			break
		}
		if wakeup.Wait(ctx, wait) != nil {
			return fmt.Errorf("%w: wait for a segment to be registered: %w", catalog.ErrUnavailable, context.Cause(ctx))
		}
	}
	if !p.logged.Swap(true) {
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
