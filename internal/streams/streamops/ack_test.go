package streamops

import (
	"errors"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// newTerm gives the shard to owner.
func (w *world) newTerm(owner segment.UUID) {
	w.T.Helper()
	row, err := w.Catalog.AcquireChain(w.ctx, catalog.Acquire{Chain: w.Chain, Owner: owner, Expect: w.Term, Lease: time.Hour, Steal: true})
	w.ok(err)
	w.Owner, w.Term = owner, row.Term
}

func TestAckWithoutATermIsRefusedOnlyIfAmbiguous(t *testing.T) {
	t.Parallel()
	id := CursorID{"a", "c"}
	pullIn := func(term segment.Term) func(*world) {
		return func(w *world) { w.ok(w.RecordPull(w.ctx, id, 1, term)) }
	}
	ackToken := func(w *world) {
		_, err := w.Ack(w.ctx, id, segment.Token{Epoch: 1, Term: 2, Seq: 3}, segment.Token{})
		w.ok(err)
	}
	takeOverAgain := func(w *world) {
		w.newTerm(uuid.New())
		w.write("a")
	}
	// Term 1 publishes rows 1 and 2, and term 2 rows 3 and 4.
	for name, c := range map[string]struct {
		restart bool
		then    []func(*world)
		seq     segment.Seq
		forked  segment.Seq
	}{
		"first row of the new owner":   {seq: 3, forked: 3},
		"later row of the new owner":   {seq: 4, forked: 3},
		"row before the takeover":      {seq: 2},
		"restart on the same disk":     {restart: true, seq: 4},
		"pulled from the new owner":    {then: []func(*world){pullIn(2)}, seq: 4},
		"pulled from the old one last": {then: []func(*world){pullIn(2), pullIn(1)}, seq: 4, forked: 3},
		"cursor past the takeover":     {then: []func(*world){ackToken}, seq: 4},
		"before a second takeover":     {then: []func(*world){pullIn(2), takeOverAgain}, seq: 4},
		"after a second takeover":      {then: []func(*world){pullIn(2), takeOverAgain}, seq: 5, forked: 5},
		"after a reshard":              {then: []func(*world){func(w *world) { w.NextEpoch() }}, seq: 4, forked: 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.write("a", "a")
			w.wantPull(id, 1, 2)
			pullIn(1)(w)
			if !c.restart {
				w.Owner = uuid.New()
			}
			w.newTerm(w.Owner)
			w.write("a", "a")
			for _, step := range c.then {
				step(w)
			}
			_, err := w.Ack(w.ctx, id, segment.Token{Epoch: 1, Seq: c.seq}, segment.Token{})
			want := pos(c.seq + 1)
			if fork := (*catalog.ForkedError)(nil); errors.As(err, &fork) && fork.Forked == c.forked {
				want = segment.Pos{}
			} else if err != nil || c.forked != 0 {
				t.Fatalf("got %v, want a fork at %d", err, c.forked)
			}
			if stored, err := w.loadCursor(w.ctx, id); err != nil || stored.Next != want {
				t.Errorf("the cursor is at %s, want %s: %v", stored.Next, want, err)
			}
		})
	}
}

func TestAckOfAnUnpublishedRowAfterATakeoverIsAmbiguous(t *testing.T) {
	t.Parallel()
	w, id := newWorld(t), CursorID{"a", "c"}
	w.write("a")
	w.wantPull(id, 1)
	w.newTerm(uuid.New())
	w.write() // the fence
	_, err := w.Ack(w.ctx, id, segment.Token{Epoch: 1, Seq: 2}, segment.Token{Epoch: 1, Term: w.Term, Seq: 3})
	if !errors.Is(err, catalog.ErrForked) {
		t.Errorf("got %v", err)
	}
}
