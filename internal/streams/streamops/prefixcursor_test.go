package streamops

import (
	"fmt"
	"slices"
	"testing"

	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/segment"
)

// prefixCursorAt creates a cursor on the prefix "a" at a seq of the first chain.
func (w *world) prefixCursorAt(next segment.Seq) (progress func() *ChainProgress) {
	w.T.Helper()
	id := PrefixCursorID{"a", "c"}
	w.ok(w.ResetPrefixCursor(w.ctx, id, &Receipt{Epoch: w.Chain.Epoch, Shards: []ShardReceipt{{Shard: w.Chain.Shard, At: PublishedPosition(next)}}}))
	return func() *ChainProgress {
		c, err := w.LoadPrefixCursor(w.ctx, id)
		w.ok(err)
		return c.Chains[0]
	}
}

func TestATrimMarksAPrefixCursorOnlyIfItTakesAnUnreadRow(t *testing.T) {
	seqs := []segment.Seq{2, 4, 7, 9}
	for _, compact := range []bool{false, true} {
		for next := segment.Seq(1); next <= 10; next++ {
			for below := segment.Seq(1); below <= 10; below++ {
				w := newWorld(t)
				w.write("b", "a", "b", "a", "b")
				w.write("b", "a", "b", "a")
				if compact {
					w.Settle(1 << 20)
				}
				progress := w.prefixCursorAt(next)
				_, err := w.Trimmer().DeleteStream(w.ctx, "b")
				w.ok(err)
				_, err = w.Trimmer().TrimStream(w.ctx, "a", pos(below))
				w.ok(err)
				got, err := w.Overtaken(w.ctx, progress())
				w.ok(err)
				if want := slices.ContainsFunc(seqs, func(seq segment.Seq) bool { return next <= seq && seq < below }); got != want {
					t.Errorf("compacted %t, cursor at %d, trim at %d: overtaken is %t", compact, next, below, got)
				}
			}
		}
	}
}

func TestAWatermarkOvertakesAPrefixCursorOnlyWithItsRows(t *testing.T) {
	for next, want := range map[segment.Seq]bool{1: true, 2: true, 3: false} {
		w := newWorld(t)
		w.write("b", "a", "b")
		w.write("a")
		w.GiveUp(1)
		row, err := w.Catalog.Chain(w.ctx, w.Chain)
		w.ok(err)
		if got, err := w.ExpiredUnread(w.ctx, "a", &row, next); got != want || err != nil {
			t.Errorf("cursor at %d: got %t, %v", next, got, err)
		}
	}
}

func TestRebalancingSparesBusyMembersAndEndsEven(t *testing.T) {
	chains := make([]*ChainProgress, 8)
	for i := range chains {
		chains[i] = &ChainProgress{Holder: "dead"}
	}
	chains[0].Holder = "busy"
	live := Members{"a": {Activity: Pulling}, "b": {Activity: Pulling}, "c": {Activity: Pulling}, "busy": {Activity: Handling}}
	for _, member := range []string{"a", "b", "c"} {
		rebalance(chains, member, live)
	}
	counts := map[string]int{}
	for _, p := range chains {
		if !p.Offered {
			counts[p.Holder]++
		}
	}
	if got := fmt.Sprint(counts); got != "map[a:3 b:2 busy:1 c:2]" {
		t.Errorf("chains per member: %s", got)
	}
	if rebalance(chains, "a", live) {
		t.Error("an even division was changed")
	}
}

func FuzzParseReceipt(f *testing.F) {
	valid := &Receipt{Generation: 7, Epoch: 2, Shards: []ShardReceipt{{Shard: 3, Step: 4, At: ShardPosition{Next: 9, Term: 1, Uploaded: 5}}}}
	if got, ok := ParseReceipt(valid.String()); !ok || !slices.Equal(got.Shards, valid.Shards) {
		f.Fatalf("parsed %+v as %+v", valid, got)
	}
	f.Add(valid.String())
	f.Add(valid.String()[:8])
	f.Fuzz(func(t *testing.T, text string) {
		r, ok := ParseReceipt(text)
		if ok && slices.ContainsFunc(r.Shards, func(s ShardReceipt) bool { return s.At.Uploaded == 0 || s.At.Next < s.At.Uploaded }) {
			t.Errorf("accepted %+v", r)
		}
	})
}

func TestCreatingACursorUploadsNothing(t *testing.T) {
	w := newWorld(t)
	w.write("a")
	m := New(journal.New(w.Catalog, w.Classes).Catalog(), w.Classes, nil)
	wantEntries := func(want bool) {
		t.Helper()
		if got, err := journal.HasEntries(w.ctx, w.Catalog); got != want || err != nil {
			t.Errorf("the journal has entries: %t, %v", got, err)
		}
	}
	_, err := m.OpenCursor(w.ctx, CursorID{"a", "c"}, notFound)
	w.ok(err)
	w.ok(m.CreatePrefixCursor(w.ctx, PrefixCursorID{"a", "c"}))
	wantEntries(false)
	w.ok(m.ResetPrefixCursor(w.ctx, PrefixCursorID{"a", "c"}, nil))
	wantEntries(true)
}
