package catalogtest

import (
	"errors"
	"reflect"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// buildFollowing makes one absorb of the next slots, and continues after them.
func (w *World) buildFollowing(slots ...string) catalog.Absorb {
	var run []catalog.Absorb
	for _, spans := range slots {
		a := w.Build(spans)
		w.Continue(a)
		run = append(run, a)
	}
	first := run[0]
	first.Following = run[1:]
	return first
}

func testAbsorbFollowing(t *testing.T, open Open) {
	slots := []string{"", "a:2 gone:1 new:1", "a:1 a:2 c:1", "", "b:1 c:2 new:3"}
	prepare := func() *World {
		w := NewWorld(t, open)
		w.Absorb("a:1 c:1 gone:1")
		_, err := w.C.DeleteStream(w.Ctx, "gone")
		w.OK(err)
		return w
	}
	singly, together := prepare(), prepare()
	inserted := 0
	for _, spans := range slots {
		inserted += singly.Absorb(spans).Inserted
	}
	run := together.buildFollowing(slots...)
	got, err := together.C.AbsorbSlot(together.Ctx, run)
	together.OK(err)
	Equal(t, "inserted", got.Inserted, inserted)
	Equal(t, "the result's absorbed_end", got.Chain.AbsorbedEnd, singly.Row().AbsorbedEnd)
	sameRows(t, "chain", together.Row(), singly.Row())
	Equal(t, "settle markers", len(together.SettleMarkers()), len(singly.SettleMarkers()))
	for _, name := range []string{"a", "b", "gone", "new", "c"} {
		sameRows(t, "refs of "+name, together.Refs(name), singly.Refs(name))
		sameResults(t, "stream "+name, together, singly, func(w *World) (catalog.Stream, error) { return w.C.Stream(w.Ctx, name) })
	}
	sameResults(t, "terms", together, singly, func(w *World) ([]catalog.TermRow, error) { return w.C.Terms(w.Ctx, w.Chain) })
	sameResults(t, "slots", together, singly, func(w *World) ([]catalog.SlotRow, error) { return w.C.Slots(w.Ctx, w.Chain, 1, 10) })

	again, err := together.C.AbsorbSlot(together.Ctx, run)
	together.OK(err)
	Equal(t, "a repeated run is already absorbed", again.Already, true)
}

func sameRows[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

func sameResults[T any](t *testing.T, what string, got, want *World, read func(*World) (T, error)) {
	t.Helper()
	a, err := read(got)
	got.OK(err)
	b, err := read(want)
	want.OK(err)
	sameRows(t, what, a, b)
}

func testAbsorbFollowingGuards(t *testing.T, open Open) {
	for name, change := range map[string]func(*catalog.Absorb){
		"position":    func(a *catalog.Absorb) { a.Slot.ID++; a.Key = segment.SlotKey(a.Slot.Chain, a.Slot.ID) },
		"predecessor": func(a *catalog.Absorb) { a.Slot.Prev = UUID(5) },
		"term":        func(a *catalog.Absorb) { a.Slot.Term++ },
		"caller":      func(a *catalog.Absorb) { a.CallerOwner = UUID(8) },
		"void":        func(a *catalog.Absorb) { a.Void = true },
		"seqs":        func(a *catalog.Absorb) { a.Slot.First, a.Refs = a.Slot.Next, nil },
		"chunks":      func(a *catalog.Absorb) { a.Refs = nil },
	} {
		w := NewWorld(t, open)
		run := w.buildFollowing("a:1", "a:1", "a:1")
		change(&run.Following[1])
		if _, err := w.C.AbsorbSlot(w.Ctx, run); !errors.Is(err, catalog.ErrInvalid) || w.Row().AbsorbedEnd != 1 {
			t.Errorf("with a wrong %s, got %v and absorbed_end %d", name, err, w.Row().AbsorbedEnd)
		}
	}
}
