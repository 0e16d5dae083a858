package catalogtest

import (
	"errors"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// testTrimStreams checks that a batch has the effects of single trims and deletes.
func testTrimStreams(t *testing.T, open Open) {
	w := acrossWorld(t, open)
	all, err := w.C.Streams(w.Ctx, "", 0)
	w.OK(err)
	trimmed, deleted := all[1], catalog.DeleteStream(all[0])
	trimmed.LiveFrom = trimmed.Last
	got, err := w.C.TrimStreams(w.Ctx, []catalog.StreamCut{{Name: trimmed.Name, Below: trimmed.Last}, {Name: deleted.Name, Delete: true}})
	w.OK(err)
	_, err = w.C.TrimStreams(w.Ctx, []catalog.StreamCut{{Name: trimmed.Name, Below: segment.Pos{Epoch: 1, Seq: 1}}})
	w.OK(err)
	for i, want := range []catalog.Stream{trimmed, deleted} {
		stored, err := w.C.Stream(w.Ctx, want.Name)
		w.OK(err)
		Equal(t, "result", got[i], want)
		Equal(t, "stored", stored, want)
		_, scheduled := w.Marker(catalog.DutyTeardown, catalog.StreamID(want.ID))
		Equal(t, "teardown scheduled", scheduled, true)
	}
	_, err = w.C.TrimStreams(w.Ctx, []catalog.StreamCut{{Name: "missing", Delete: true}})
	w.Is(err, catalog.ErrNotFound, "")
	_, err = w.C.TrimStreams(w.Ctx, []catalog.StreamCut{{Name: trimmed.Name, Below: trimmed.Last.Next().Next()}})
	w.Is(err, catalog.ErrBeyondTip, "")
}

func testTrimStreamsWaitsForConsumers(t *testing.T, open Open) {
	w := NewWorld(t, open)
	a := w.Build("a:2 b:4")
	a.Consumers = []segment.Consumer{{Name: "fast", Cursor: 6}, {Name: "slow", Cursor: 3}}
	_, err := w.C.AbsorbSlot(w.Ctx, a)
	w.OK(err)
	cut := func(name string, below segment.Seq) catalog.StreamCut {
		return catalog.StreamCut{Name: name, Below: segment.Pos{Epoch: w.Chain.Epoch, Seq: below}, AckedIn: w.Chain}
	}
	_, err = w.C.TrimStreams(w.Ctx, []catalog.StreamCut{cut("a", 3), cut("b", 5)})
	if errors.Is(err, catalog.ErrInvalid) {
		return // a catalog without batches refuses every such cut
	}
	w.Is(err, catalog.ErrConflict, "consumer")
	s, err := w.C.Stream(w.Ctx, "a")
	w.OK(err)
	Equal(t, "live_from after a refused batch", s.LiveFrom, segment.Pos{})
	got, err := w.C.TrimStreams(w.Ctx, []catalog.StreamCut{cut("a", 3), cut("b", 4)})
	w.OK(err)
	Equal(t, "live_from", got[1].LiveFrom.Seq, 4)
}

func testDeletesNeedTheSameOwners(t *testing.T, open Open) {
	w := NewWorld(t, open)
	_, err := w.C.AbsorbSlot(w.Ctx, w.Build("a:2 b:2"))
	w.OK(err)
	rows, err := w.C.Chains(w.Ctx)
	w.OK(err)
	current := catalog.WhileOwners(w.Ctx, catalog.OwnersOf(rows))
	for i := range rows {
		rows[i].Term++
	}
	for _, replaced := range []catalog.Owners{catalog.OwnersOf(rows), catalog.OwnersOf(nil)} {
		ctx := catalog.WhileOwners(w.Ctx, replaced)
		_, err = w.C.DeleteStream(ctx, "a")
		w.Is(err, catalog.ErrOwnerChanged, "")
		_, err = w.C.TrimStream(ctx, "a", segment.Pos{Epoch: w.Chain.Epoch, Seq: 2})
		w.Is(err, catalog.ErrOwnerChanged, "")
		_, err = w.C.TrimStreams(ctx, []catalog.StreamCut{{Name: "a", Delete: true}})
		w.Is(err, catalog.ErrOwnerChanged, "")
	}
	s, err := w.C.Stream(w.Ctx, "a")
	w.OK(err)
	Equal(t, "live_from after refused deletes", s.LiveFrom, segment.Pos{})
	s, err = w.C.DeleteStream(current, "a")
	w.OK(err)
	Equal(t, "deleted", s.Deleted, true)
}
