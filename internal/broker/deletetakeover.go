package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// takesAtOnce is how many shards a forced delete takes concurrently. Each takes several bucket round
// trips, and all of them must finish within one lease.
const takesAtOnce = 32

// ErrAwaitsTakeover means that a delete has waited in vain for a shard's next owner. It is the cause
// of an *UnreachableError.
var ErrAwaitsTakeover = errors.New("the shard has no new owner yet")

// NoteUnreachable records that the session's request has failed to reach a writer. A delete then stops
// referring the caller to that address, and needs a takeover of its shards.
func (s *Session) NoteUnreachable(address string, cause error) {
	if s.unreachable == nil {
		s.unreachable = map[string]error{}
	}
	s.unreachable[address] = cause
}

// mayAsk reports whether a holder has an address that the request has yet to fail at.
func (s *Session) mayAsk(h holder) bool {
	_, failed := s.unreachable[h.owner]
	return h.owner != "" && !failed
}

// outOfReach is the error of an attempt that cannot continue until these holders are replaced.
type outOfReach []holder

func (o outOfReach) Error() string {
	return fmt.Sprintf("the owner of shard %d cannot be reached", o[0].chain.Shard)
}

// takeovers replaces the holders that one delete cannot reach. It waits for another writer to do so
// or, with force, takes their shards itself.
type takeovers struct {
	session *Session
	force   bool
	// releases has each chain that the delete has tried to take. The value is nil if that failed.
	releases map[segment.Chain]func()
}

func (s *Session) newTakeovers(force bool) *takeovers {
	return &takeovers{session: s, force: force, releases: map[segment.Chain]func(){}}
}

// currentSession moves the request to the newest epoch and writer, with what it has learned.
func (t *takeovers) currentSession() *Session {
	if old := t.session; old.Outdated() {
		t.session = old.Renew()
		t.session.token.Store(old.token.Load())
		t.session.unreachable = old.unreachable
	}
	return t.session
}

// run repeats attempt after each takeover that it needs.
func (t *takeovers) run(ctx context.Context, attempt func() error) error {
	var deadline time.Time
	for {
		err := attempt()
		holders, ok := errors.AsType[outOfReach](err)
		if !ok {
			return err
		}
		epochs, err := t.session.catalog.Topologies(ctx)
		if err != nil {
			return err
		}
		top := catalog.EpochIn(epochs, holders[0].chain.Epoch)
		// A reshard takes every shard itself, and would fail if it lost one.
		resharding := top == nil || top.State != catalog.TopologyOpen
		// Another forced delete may still be waiting for the reads of the owner that it has displaced.
		rival := slices.IndexFunc(holders, holder.takingOver)
		if t.force && !resharding && rival < 0 && !slices.ContainsFunc(holders, t.tried) {
			err = t.take(ctx, *top, holders)
		} else {
			if deadline.IsZero() {
				deadline = time.Now().Add(t.session.HoldLimit())
			}
			err = t.session.awaitTakeover(ctx, holders[max(rival, 0)], resharding, deadline)
		}
		if err != nil {
			return err
		}
	}
}

func (t *takeovers) tried(h holder) bool {
	_, ok := t.releases[h.chain]
	return ok
}

// take fences the holders, and keeps their shards until release.
func (t *takeovers) take(ctx context.Context, top catalog.Topology, holders []holder) error {
	s := t.session
	if s.parts.WriterOptions == nil {
		return ErrCannotDelete
	}
	releases := make([]func(), len(holders))
	var g errgroup.Group // an error lets the others finish, because an interrupted takeover delays the next owner
	g.SetLimit(takesAtOnce)
	for i, h := range holders {
		ctx := wakeup.Of(ctx).Start(ctx, "take "+h.chain.String())
		g.Go(func() (err error) {
			releases[i], err = localtier.TakeChain(ctx, s.parts.WriterOptions(top), h.chain.Shard, h.term)
			if replacedByAnother := chainread.IsAny(err, localtier.ErrHeld, localtier.ErrChainClosed); replacedByAnother {
				return nil
			}
			return err
		})
	}
	err := g.Wait()
	for i, h := range holders {
		t.releases[h.chain] = releases[i]
		if releases[i] == nil {
			delete(s.unreachable, h.owner) // the next owner may have the same address
		}
	}
	return err
}

// shards returns those that the delete has taken.
func (t *takeovers) shards() (taken []segment.Shard) {
	for chain, release := range t.releases {
		if release != nil {
			taken = append(taken, chain.Shard)
		}
	}
	slices.Sort(taken)
	return taken
}

func (t *takeovers) release() {
	byShard := func(a, b segment.Chain) int { return cmp.Compare(a.Shard, b.Shard) }
	for _, chain := range slices.SortedFunc(maps.Keys(t.releases), byShard) {
		if release := t.releases[chain]; release != nil {
			release()
		}
	}
}

// awaitTakeover returns nil once the holder no longer has to be waited for. It fails at once if no process would end it.
func (s *Session) awaitTakeover(ctx context.Context, h holder, resharding bool, deadline time.Time) error {
	why := h.obstacle()
	if cause := s.unreachable[h.owner]; cause != nil {
		why = fmt.Sprintf("its writer at %s cannot be reached (%v); retry when it can", h.owner, cause)
	}
	if resharding {
		why = "a reshard has yet to close it; if that was interrupted, run it again"
	} else if expected, err := s.hasSuccessor(ctx, h); err != nil {
		return err
	} else if !expected {
		return refuseDelete(h.chain.Shard, why)
	}
	for time.Now().Before(deadline) {
		if err := wakeup.Sleep(ctx, max(latePoll, s.opts.MinPoll)); err != nil {
			return err
		}
		gone, err := s.holderGone(ctx, h)
		if err != nil {
			return err
		}
		if gone {
			delete(s.unreachable, h.owner) // the next owner may have the same address
			return nil
		}
	}
	return &UnreachableError{Cause: fmt.Errorf("%w: nothing was deleted from shard %d: %s", ErrAwaitsTakeover, h.chain.Shard, why), Undelivered: true}
}

// holderGone reports whether the holder's term is over or clean, or its forced takeover was abandoned.
func (s *Session) holderGone(ctx context.Context, h holder) (bool, error) {
	row, err := s.catalog.Chain(ctx, h.chain)
	if err != nil {
		return false, err
	}
	if row.Closed || row.Term != h.term {
		return true, nil
	}
	if clean, err := s.endedCleanly(ctx, &row, h); err != nil || clean || !h.takingOver() {
		return clean, err
	}
	now, err := s.catalog.Now(ctx)
	return !now.Before(row.LeaseEnd), err
}

// hasSuccessor reports whether a takeover is under way, or an automatic writer is running that would
// replace a failed holder.
func (s *Session) hasSuccessor(ctx context.Context, h holder) (bool, error) {
	if h.takingOver() {
		return true, nil
	}
	if h.embedded() {
		return false, nil
	}
	view, err := assign.Read(ctx, s.catalog, h.chain.Epoch)
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(view.Members, func(m assign.Member) bool {
		return !m.Overdue() && !m.Exclusive && strings.TrimSuffix(m.Address, "/") != h.owner
	}), nil
}

// offerForce adds the other remedy to the refusal of a delete. It is not for trims, whose user would
// delete the whole stream by following it.
func offerForce(err error) error {
	const remedy = "%w, or force the delete (rm --force, or force=true), which takes the shard over and quarantines the unpublished rows of all its streams"
	if waited, ok := errors.AsType[*UnreachableError](err); ok && errors.Is(err, ErrAwaitsTakeover) {
		return &UnreachableError{Cause: fmt.Errorf(remedy, waited.Cause), Sent: waited.Sent, Undelivered: waited.Undelivered}
	}
	if errors.Is(err, ErrUnpublished) {
		return fmt.Errorf(remedy, err)
	}
	return err
}
