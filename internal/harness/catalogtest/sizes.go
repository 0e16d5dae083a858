package catalogtest

import (
	"fmt"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// testSizes checks that the sums by stream, by object and of the deployment agree, and omit deleted rows.
func testSizes(t *testing.T, open Open) {
	w := NewWorld(t, open)
	w.Absorb("a:4 p-cut:4 p-deleted:2")
	w.Absorb("p-cut:2 p-whole:3")
	before, err := w.C.LiveBytes(w.Ctx)
	w.OK(err)
	_, err = w.C.TrimStreams(w.Ctx, []catalog.StreamCut{
		{Name: "p-cut", Below: w.Refs("p-cut")[0].LastPos()},
		{Name: "p-deleted", Delete: true},
	})
	w.OK(err)
	live, err := w.C.LiveBytes(w.Ctx)
	w.OK(err)
	if live <= 0 || live >= before {
		t.Errorf("%d bytes are live, and %d were before the trims", live, before)
	}

	streams, err := w.C.StreamSizes(w.Ctx, "", "", 0)
	w.OK(err)
	var rows string
	var ofStreams int64
	for _, s := range streams {
		rows += fmt.Sprintf("%s:%d ", s.Name, s.Rows)
		ofStreams += s.Bytes
	}
	Equal(t, "live rows", rows, "a:4 p-cut:3 p-deleted:0 p-whole:3 ")
	Equal(t, "bytes by stream", ofStreams, live)
	page, err := w.C.StreamSizes(w.Ctx, "p-", "p-cut", 1)
	w.OK(err)
	Equal(t, "a page of streams", fmt.Sprint(page), fmt.Sprint(streams[2:3]))

	objects, err := w.C.ObjectSizes(w.Ctx, "", "", 0)
	w.OK(err)
	if len(objects) != 2 {
		t.Fatalf("got the objects %v, want two slots", objects)
	}
	Equal(t, "bytes by object", objects[0].LiveBytes+objects[1].LiveBytes, live)
	Equal(t, "stored bytes", objects[0].Bytes+objects[1].Bytes, before)
	last, err := w.C.LiveObjects(w.Ctx, objects[0].Key, 0)
	w.OK(err)
	Equal(t, "a page of objects", fmt.Sprint(last), fmt.Sprint([]catalog.LiveObject{{Key: objects[1].Key, LiveBytes: objects[1].LiveBytes}}))
}

// testSizesWithHoles checks that offsets without records do not count as rows.
func testSizesWithHoles(t *testing.T, open Open) {
	const undeleteGap = 1 << 32
	w := NewWorld(t, open)
	absorb := func(stream string, rows uint64) {
		a := w.Build(stream + ":1")
		r := &a.Refs[0]
		r.Last, r.Rows, r.Codec = r.First+segment.Seq(rows)-1, rows, segment.CodecGapsZstd
		a.Slot.Next = r.Last + 1
		_, err := w.C.AbsorbSlot(w.Ctx, a)
		w.OK(err)
		w.Continue(a)
	}
	absorb("cut", undeleteGap+7)
	absorb("empty", undeleteGap)
	absorb("imported", 1_000_000)
	absorb("undeleted", undeleteGap+7)
	third := segment.Pos{Epoch: w.Chain.Epoch, Seq: w.Refs("cut")[0].First + 2}
	_, err := w.C.TrimStreams(w.Ctx, []catalog.StreamCut{{Name: "cut", Below: third}})
	w.OK(err)

	streams, err := w.C.StreamSizes(w.Ctx, "", "", 0)
	w.OK(err)
	var rows string
	for _, s := range streams {
		rows += fmt.Sprintf("%s:%d ", s.Name, s.Rows)
	}
	Equal(t, "live rows", rows, "cut:5 empty:0 imported:100 undeleted:7 ")
}
