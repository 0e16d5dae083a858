package catalogtest

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/segment"
)

func testLiveStreams(t *testing.T, open Open) {
	w := NewWorld(t, open)
	w.Absorb("expired:2 p:1")
	w.Absorb("a:1 p:1 p-again:1 p-deleted:1 p-emptied:1 pé:1 q:1")
	_, err := w.C.TrimStreams(w.Ctx, []catalog.StreamCut{
		{Name: "p-again", Delete: true},
		{Name: "p-deleted", Delete: true},
		{Name: "p-emptied", Below: w.Refs("p-emptied")[0].LastPos().Next()},
	})
	w.OK(err)
	w.Absorb("p-again:1")
	_, err = w.raise(3, 1, w.Term)
	w.OK(err)
	for _, c := range []struct {
		prefix, after string
		limit         int
		want          string
	}{
		{"", "", 0, "a p p-again pé q"},
		{"", "a", 1, "p"},
		{"p", "a", 0, "p p-again pé"},
		{"p", "p", 2, "p-again pé"},
		{"p", "p-again", 1, "pé"},
		{"p", "pé", 0, ""},
		{"p-d", "", 0, ""},
	} {
		streams, err := w.C.LiveStreams(w.Ctx, c.prefix, c.after, c.limit)
		w.OK(err)
		var names []string
		for _, s := range streams {
			names = append(names, s.Name)
		}
		if got := strings.Join(names, " "); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// testTeardownBatches compares the batch operations with those for one stream.
func testTeardownBatches(t *testing.T, open Open) {
	w := acrossWorld(t, open)
	_, err := w.C.TrimStreams(w.Ctx, []catalog.StreamCut{
		{Name: "a", Below: segment.Pos{Epoch: 1, Seq: 5000}},
		{Name: "b", Below: segment.Pos{Epoch: 1, Seq: 4000}},
		{Name: "e", Delete: true},
		{Name: "g", Delete: true},
	})
	w.OK(err)
	streams, err := w.C.Streams(w.Ctx, "", 0)
	w.OK(err)
	ids, want := []int64{1 << 40}, map[int64]catalog.WalkPage{}
	for _, s := range streams {
		ids = append(ids, s.ID)
		want[s.ID], err = w.C.WalkStream(w.Ctx, s.ID, 3)
		w.OK(err)
	}
	got, err := w.C.WalkStreams(w.Ctx, ids, 3)
	if w.OK(err); !reflect.DeepEqual(got, want) {
		t.Errorf("pages %+v, want %+v", got, want)
	}

	take := func() (refs []catalog.MarkerRef) {
		markers, err := w.C.TakeDue(w.Ctx, catalog.Take{Duties: []catalog.Duty{catalog.DutyTeardown}, Owner: "o", Lease: time.Hour, Limit: 10})
		w.OK(err)
		for i := range markers {
			refs = append(refs, markers[i].MarkerRef)
		}
		return refs
	}
	taken := take()
	Equal(t, "teardowns", len(taken), 4)
	again, err := w.C.DeleteStream(w.Ctx, "a")
	w.OK(err)
	w.OK(w.C.ResolveTeardowns(w.Ctx, taken))
	left, err := w.C.MarkersOf(w.Ctx, catalog.DutyTeardown, "", 10)
	w.OK(err)
	if due := take(); len(left) != 1 || len(due) != 1 || due[0].ID != catalog.StreamID(again.ID) {
		t.Errorf("markers %+v remain and %+v are due, want only that of the stream that was deleted meanwhile", left, due)
	}
}

func testResolveTeardownsOfOtherDuty(t *testing.T, open Open) {
	w := NewWorld(t, open)
	w.OK(w.C.Arm(w.Ctx, catalog.DutyReapCheck, "obj/x", class, 0))
	m, _ := w.Marker(catalog.DutyReapCheck, "obj/x")
	w.Is(w.C.ResolveTeardowns(w.Ctx, []catalog.MarkerRef{m.MarkerRef}), catalog.ErrInvalid, "")
	_, exists := w.Marker(catalog.DutyReapCheck, "obj/x")
	Equal(t, "the reap-check exists", exists, true)
}

// testPlanStreams compares the batch with Plan.
func testPlanStreams(t *testing.T, open Open) {
	w := NewWorld(t, open)
	w.Absorb("a:1 expired:2")
	for range 3 {
		w.Absorb("a:2 deleted:1 trimmed:2")
	}
	_, err := w.C.TrimStreams(w.Ctx, []catalog.StreamCut{{Name: "deleted", Delete: true}, {Name: "trimmed", Below: w.Refs("trimmed")[1].LastPos()}})
	w.OK(err)
	_, err = w.raise(3, 1, w.Term)
	w.OK(err)
	var requests []catalog.PlanRequest
	for _, name := range []string{"a", "missing", "expired", "trimmed", "deleted"} {
		for _, at := range []segment.Pos{{}, {Epoch: 1, Seq: 2}, {Epoch: 1, Seq: 10}, {Epoch: 2, Seq: 1}} {
			requests = append(requests, catalog.PlanRequest{Stream: name, From: at, Limit: 1}, catalog.PlanRequest{Stream: name, To: at})
		}
	}
	got, err := streambatch.PlanStreams(w.Ctx, w.C, requests)
	w.OK(err)
	want, err := streambatch.PlanEach(w.Ctx, w.C, requests)
	w.OK(err)
	for i, r := range requests {
		if !reflect.DeepEqual(got[i], want[i]) {
			t.Errorf("%+v: got %+v, want %+v", r, got[i], want[i])
		}
	}
}

func testAuditAll(t *testing.T, open Open) {
	w := NewWorld(t, open)
	w.OK(streambatch.AuditAll(w.Ctx, w.C, []catalog.AuditRow{{Kind: "batch", Subject: "a", Detail: "1"}, {Kind: "batch", Subject: "b"}, {Kind: "batch", Subject: "c"}}))
	events, err := w.C.AuditRows(w.Ctx, 0, 0)
	w.OK(err)
	var got []string
	for _, e := range events {
		if e.Kind == "batch" {
			got = append(got, e.Subject+e.Detail)
		}
	}
	Equal(t, "events", strings.Join(got, " "), "a1 b c")

	restored := []catalog.AuditRow{{Time: time.Unix(1_000_000_000, 1).UTC(), Kind: "restored"}}
	w.OK(streambatch.AuditAll(w.Ctx, w.C, restored))
	events, err = w.C.AuditRows(w.Ctx, 0, 0)
	w.OK(err)
	Equal(t, "the time of a restored event", events[len(events)-1].Time.UnixNano(), restored[0].Time.UnixNano())
}
