package catalogtest

import (
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

func testForgetStreams(t *testing.T, open Open) {
	w := NewWorld(t, open)
	w.Absorb("b:2")
	w.Absorb("a:2") // it gets the highest ID
	forget := func(why string, s catalog.Stream, want int) {
		t.Helper()
		n, err := w.C.ForgetStreams(w.Ctx, catalog.ForgetBatch{Streams: []catalog.Stream{s}})
		w.OK(err)
		Equal(t, why, n, want)
	}
	live, err := w.C.Stream(w.Ctx, "a")
	w.OK(err)
	forget("forgotten with refs", live, 0)
	refs := w.Refs("a")
	deleted, err := w.C.DeleteStream(w.Ctx, "a")
	w.OK(err)
	_, err = w.C.RetireRefs(w.Ctx, refs)
	w.OK(err)
	forget("forgotten during its teardown", deleted, 0)
	m, _ := w.Marker(catalog.DutyTeardown, catalog.StreamID(deleted.ID))
	w.OK(w.C.Resolve(w.Ctx, m.MarkerRef))
	forget("forgotten after a change", live, 0)
	forget("forgotten", deleted, 1)
	w.Absorb("c:1")
	Equal(t, "its ID is used again", w.Refs("c")[0].StreamID == deleted.ID, false)
	forget("forgotten twice", deleted, 0)
	_, err = w.C.Stream(w.Ctx, "a")
	w.Is(err, catalog.ErrNotFound, "")
	w.Absorb("a:1")
	Equal(t, "row before the new first", w.Refs("a")[0].PrevLast, segment.Pos{})

	w.OK(w.C.Audit(w.Ctx, "lost", "a", "rows of a"))
	events, err := w.C.AuditRows(w.Ctx, 0, 0)
	w.OK(err)
	e := events[len(events)-1]
	e.Subject, e.Detail = "x", "y"
	key := segment.StreamKey("b", 1, 3, 0)
	w.Announce(key, "n")
	_, err = w.C.ForgetStreams(w.Ctx, catalog.ForgetBatch{Events: []catalog.AuditRow{e}, Burned: []string{key}})
	w.OK(err)
	events, err = w.C.AuditRows(w.Ctx, e.Seq-1, 1)
	w.OK(err)
	Equal(t, "redacted event", events[0], e)
	_, err = w.C.Intent(w.Ctx, key) // it is not burned
	w.OK(err)
}
