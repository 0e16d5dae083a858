package witness_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/reap"
	"github.com/strandline/strandline/segment"
)

// interruptedCommit is a catalog on which the first commit of one operation is visible, but neither
// acknowledged nor replicated. The standby is promoted just before the next write.
type interruptedCommit struct {
	catalog.Catalog
	primary *memory.Catalog

	mu      sync.Mutex
	standby *memory.Snapshot
}

func (s *site) interrupt(operation string) *interruptedCommit {
	c, hit := &interruptedCommit{primary: s.cat}, false
	c.Catalog = verbs.Around(s.cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
		if v.Mutates {
			c.promote()
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if hit || v.Name != operation {
			return do(ctx)
		}
		hit, c.standby = true, s.cat.Snapshot()
		return errors.Join(do(ctx), catalog.ErrAmbiguous)
	})
	s.t.Cleanup(func() {
		if !hit {
			s.t.Errorf("%s was never called", operation)
		}
	})
	return c
}

// promote loses the interrupted commit, unless that has happened already.
func (c *interruptedCommit) promote() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.standby != nil {
		c.primary.Restore(c.standby)
		c.standby = nil
	}
}

func (s *site) fails(err, want error) {
	s.t.Helper()
	if !errors.Is(err, want) {
		s.t.Fatalf("got %v, want %v", err, want)
	}
}

func TestMarkThatTheStandbyLacksIsNotPublished(t *testing.T) {
	s, ctx := newSite(t), t.Context()
	cat := s.interrupt("UpdateState")
	s.must(witness.New(cat.Catalog, s.classes).Advance(ctx))
	cat.promote()
	s.must(s.process().Check(ctx))
}

func TestHeadThatTheStandbyLacksIsNotPublished(t *testing.T) {
	deployment(t, 1, func(t *testing.T, s *site) {
		ctx, chain, store := t.Context(), segment.Chain{Epoch: 1}, s.classes["standard"].First()
		cat := s.interrupt("AcquireChain")
		_, err := cat.AcquireChain(ctx, catalog.Acquire{Chain: chain, Owner: segment.UUID{1}, Lease: time.Minute})
		s.fails(err, catalog.ErrAmbiguous)
		_, err = reap.WriteHead(ctx, store, cat.Catalog, chain)
		s.fails(err, catalog.ErrUnavailable)
		s.must(reap.CheckHead(ctx, store, s.cat, chain))
	})
}

func TestRetriedAppendAndCursorSurviveAPromotion(t *testing.T) {
	deployment(t, 1, func(t *testing.T, s *site) {
		ctx, o, cat := t.Context(), s.machine(), s.interrupt("AbsorbSlot")
		o.Catalog = cat.Catalog
		w, err := localtier.Open(ctx, o)
		s.must(err)
		defer func() { s.must(w.Close(ctx)) }()
		s.must(s.append(w, localtier.AckShared))
		cat.promote()
		stream, err := s.cat.Stream(ctx, "s")
		s.must(err)

		id, last := streamops.CursorID{Stream: "s", Name: "c"}, segment.Token{Epoch: 1, Term: 1, Seq: stream.Last.Seq}
		_, err = streamops.New(s.cat, s.classes, nil).ResetCursor(ctx, id, segment.Pos{})
		s.must(err)
		cat = s.interrupt("UpdateState")
		cursors := streamops.New(cat.Catalog, s.classes, nil)
		_, err = cursors.Ack(ctx, id, last, segment.Token{})
		s.fails(err, catalog.ErrAmbiguous)
		next, err := cursors.Ack(ctx, id, last, segment.Token{})
		s.must(err)
		cat.promote()
		if opened, err := cursors.PeekCursor(ctx, id); err != nil || opened.From != next {
			t.Errorf("the cursor is at %s (%v), but %s was acknowledged", opened.From, err, next)
		}
	})
}

func TestRepeatedReshardNoticesALostOpening(t *testing.T) {
	deployment(t, 1, func(t *testing.T, s *site) {
		ctx := t.Context()
		_, err := localtier.CloseChain(ctx, s.machine(), 0)
		s.must(err)
		next := s.machine().Topology
		next.Epoch, next.State = 2, catalog.TopologyOpening
		_, err = s.cat.EnsureTopology(ctx, next)
		s.must(err)
		cat := s.interrupt("SetTopologyState")
		_, err = cat.SetTopologyState(ctx, next.Epoch, catalog.TopologyOpening, catalog.TopologyOpen)
		s.fails(err, catalog.ErrAmbiguous)
		reshard := node.Reshard{Node: &node.Node{Catalog: cat.Catalog}}
		same := func(last catalog.Topology) (catalog.Topology, error) { return last, nil }
		s.fails(reshard.Run(ctx, node.Change{Epoch: same}), catalog.ErrUnavailable)
	})
}
