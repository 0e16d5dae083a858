package catalogtest

import (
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
	got, err := catalog.TrimStreams(w.Ctx, w.C, []catalog.StreamCut{{Name: trimmed.Name, Below: trimmed.Last}, {Name: deleted.Name, Delete: true}})
	w.OK(err)
	_, err = catalog.TrimStreams(w.Ctx, w.C, []catalog.StreamCut{{Name: trimmed.Name, Below: segment.Pos{Epoch: 1, Seq: 1}}})
	w.OK(err)
	for i, want := range []catalog.Stream{trimmed, deleted} {
		stored, err := w.C.Stream(w.Ctx, want.Name)
		w.OK(err)
		Equal(t, "result", got[i], want)
		Equal(t, "stored", stored, want)
		_, scheduled := w.Marker(catalog.DutyTeardown, catalog.StreamID(want.ID))
		Equal(t, "teardown scheduled", scheduled, true)
	}
	_, err = catalog.TrimStreams(w.Ctx, w.C, []catalog.StreamCut{{Name: "missing", Delete: true}})
	w.Is(err, catalog.ErrNotFound, "")
	_, err = catalog.TrimStreams(w.Ctx, w.C, []catalog.StreamCut{{Name: trimmed.Name, Below: trimmed.Last.Next().Next()}})
	w.Is(err, catalog.ErrBeyondTip, "")
}
