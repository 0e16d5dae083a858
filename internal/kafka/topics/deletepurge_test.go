package topics

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func (x *topicSite) onlyReceipt(idOrReference string) erasure.Receipt {
	x.T.Helper()
	found := sitetest.Must(erasure.Find(x.T.Context(), x.Cat, idOrReference))(x.T)
	if len(found) != 1 {
		x.T.Fatalf("%q has the receipts %+v, want one", idOrReference, found)
	}
	return found[0]
}

func (x *topicSite) purgeMarkers() int {
	return len(sitetest.Must(x.Cat.MarkersOf(x.T.Context(), catalog.DutyPurge, "", 10))(x.T))
}

func TestPurgeTopicHasAReceiptThatSurvivesARebuild(t *testing.T) {
	inTopicSite(t, 2, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 2)
		w.produce(7)
		id := sitetest.Must(w.PurgeTopic(t.Context(), "orders", "T-81"))(t)
		if again := sitetest.Must(w.PurgeTopic(t.Context(), "orders", "T-81"))(t); again != id {
			t.Errorf("the repeat has the receipt %q, want %q", again, id)
		}
		x.Want(sitetest.ErrOf(w.PurgeTopic(t.Context(), "unknown", "T-81")), ErrNoTopic)
		w.Kill()
		x.Rebuild(false)
		if r := x.onlyReceipt("T-81"); r.ID != id || r.Rows != 7 || r.RowsEstimated || r.Kind != erasure.KindTopic || r.Unfinished {
			t.Errorf("the receipt is %+v", r)
		}
		tasks := sitetest.Must(erasure.Tasks(t.Context(), x.Cat, ""))(t)
		work := sitetest.Must(tasks[0].Work(t.Context(), x.Cat))(t)
		if len(work.Targets) != 1 || work.Targets[0].Stream != erasure.TagOf(orders0Stream) || x.purgeMarkers() != 1 {
			t.Errorf("the work is %+v, with %d purge markers", work, x.purgeMarkers())
		}
	})
}

func TestPurgeOfATopicErasesItsName(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		events := func() string {
			return fmt.Sprint(sitetest.Must(x.Cat.AuditRows(t.Context(), 0, 1000))(t))
		}
		w := x.start()
		for _, name := range []string{"secret-full", "secret-empty", "secret-late", "secret-gone", "public"} {
			w.create(name, 2)
		}
		for _, name := range []string{"secret-full", "secret-late"} {
			w.Write("topics/"+name+"/0", localtier.AckShared, 1, 1)
		}
		for _, name := range []string{"secret-late", "secret-gone", "public"} {
			x.Must(w.DeleteTopic(t.Context(), name))
		}
		for _, name := range []string{"secret-full", "secret-empty", "secret-late", "secret-gone"} {
			sitetest.Must(w.PurgeTopic(t.Context(), name, "T-1"))(t)
		}
		x.Audit()
		for _, r := range sitetest.Must(erasure.Receipts(t.Context(), x.Cat))(t) {
			if r.State != erasure.Complete {
				t.Errorf("the receipt is %+v", r)
			}
		}
		if got := events(); strings.Contains(got, "secret") {
			t.Errorf("the events are %s", got)
		}
		if got := sitetest.Must(w.caller.Deletes(t.Context(), broker.DeletesQuery{Limit: 100}))(t).Deletes; len(got) != 5 || got[0].Receipt == "" || got[1].Receipt == "" {
			t.Errorf("got %+v, want five deletes, and receipts for the last two", got)
		}
		w.Stop()
		x.Rebuild(false)
		if got := events(); strings.Contains(got, "secret") || !strings.Contains(got, "public") || strings.Count(got, "topic-create") != 5 {
			t.Errorf("want five created topics, of which only one has its name: %s", got)
		}
	})
}

func TestPurgingTrimIsRecordedWithoutAMarker(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.Write("s", localtier.AckShared, 3, 10)
		end := sitetest.Must(x.Cat.Stream(t.Context(), "s"))(t).Last.Next()
		done := sitetest.Must(w.caller.Trim(t.Context(), "s", broker.Position{Pos: end}, broker.DeleteOptions{Purge: true}))(t)
		if r := x.onlyReceipt(done.Receipt); r.Rows != 3 || x.purgeMarkers() != 0 { // a marker would delete the stream's cursors
			t.Errorf("the receipt is %+v, with %d purge markers", r, x.purgeMarkers())
		}
		if got := sitetest.Must(forgotten.LoadPurges(t.Context(), x.Cat))(t).Before("s"); got != end {
			t.Errorf("an undelete would omit the rows before %v, want %v", got, end)
		}
	})
}

func TestAnInterruptedPurgeKeepsItsCount(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.Write("s", localtier.AckShared, 3, 10)
		p := broker.Purge{Kind: erasure.KindPurge, Reference: "T-81", Stream: "s"}
		_, err := w.caller.WithReceipt(t.Context(), p, func(ctx context.Context) error {
			sitetest.Must(x.Cat.DeleteStream(ctx, "s"))(t)
			return segment.ErrName // any error that looks like a refusal
		})
		x.Want(err, segment.ErrName)
		first := x.onlyReceipt("T-81")
		done := sitetest.Must(w.caller.Delete(t.Context(), "s", broker.DeleteOptions{Purge: true, Reference: "T-81"}))(t)
		if r := x.onlyReceipt("T-81"); !first.Unfinished || r.Unfinished || r.ID != first.ID || r.ID != done.Receipt || r.Rows != 3 {
			t.Errorf("the receipt was %+v, and is %+v", first, r)
		}
	})
}
