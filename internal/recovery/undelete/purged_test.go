package undelete

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

func TestPurgedRowsAreRefused(t *testing.T) {
	s := newSlowSite(t)
	private, later := segment.Row{Time: 1}, segment.Row{Time: 2}
	s.append("log", private)
	s.createTopic("orders", 1)
	s.produce(s.kafka(), "orders", 0, "a")
	before := s.snapshot()
	must(s.http.Purge(s.ctx, "log"))
	must(s.http.Purge(s.ctx, "k/orders/0"))
	_, err := Topic(s.ctx, s.conn, s.http, s.options("orders", "copy"))
	s.wantError(err, ErrPurged, "k/orders/0")
	for _, as := range []string{"", "copy"} {
		_, err = Stream(s.ctx, s.http, s.options("log", as))
		s.wantError(err, ErrPurged, "--include-purged")
	}

	s.append("log", later)
	s.snapshot()
	must(Stream(s.ctx, s.http, s.options("log", "later")))
	s.wantRows("later", later)

	must(s.http.Delete(s.ctx, "log")) // the pending purge covers this delete too
	_, err = Stream(s.ctx, s.http, s.options("log", ""))
	s.wantError(err, ErrPurged, "pending")

	o := s.options("log", "copy")
	o.Choice.ID, o.IncludePurged = before.ID, true
	must(Stream(s.ctx, s.http, o))
	s.wantRows("copy", private)
}

func TestFinishedPurgesAreFoundWithoutTheirNames(t *testing.T) {
	s := newSite(t)
	s.append("known", segment.Row{Time: 1})
	m := s.snapshot()
	wantRefused := func(m *backup.Manifest, want ...string) {
		t.Helper()
		var saved []savedStream
		for _, name := range []string{"deleted", "known", "recorded", "vanished"} {
			saved = append(saved, savedStream{StreamInfo: client.StreamInfo{Stream: client.Stream{Name: name, Last: client.Position{Epoch: 1, Seq: 1}}}})
		}
		got := must(newJob(Options{}).findPurged(s.ctx, s.http, &index{Node: s.node, selection: selection{manifest: m}, report: &rebuild.Report{}}, saved))
		if !slices.Equal(slices.Sorted(maps.Keys(got)), want) {
			t.Errorf("refused %v, want %q", got, want)
		}
	}
	record := func(name string) {
		check(forgotten.RecordPurges(s.ctx, s.node.Direct, []catalog.Stream{{Name: name, LiveFrom: segment.Pos{Epoch: 1, Seq: 2}}}))
	}
	wantRefused(m)
	record("recorded")
	wantRefused(m, "recorded")

	check(s.node.Direct.Audit(s.ctx, "delete", "deleted", "deleted"))
	check(s.node.Direct.Audit(s.ctx, "delete", journal.PurgedName, "deleted"))
	wantRefused(m, "recorded", "vanished")

	const groupOf = 56 // the first byte of a hash
	for i := 0; must(forgotten.LoadPurges(s.ctx, s.node.Direct)).Dropped("known") == 0; i++ {
		for forgotten.HashOf(fmt.Sprint(i))>>groupOf != forgotten.HashOf("known")>>groupOf {
			i++
		}
		record(fmt.Sprint(i))
	}
	wantRefused(m, "known", "recorded", "vanished")

	after := *m
	after.Began = time.Now().Add(2 * clockSlack)
	wantRefused(&after, "recorded")
}

func TestServerThatCannotReportPurgesIsRefused(t *testing.T) {
	s := newSlowSite(t)
	s.createTopic("orders", 1)
	s.produce(s.kafka(), "orders", 0, "a")
	s.snapshot()
	forbids := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusForbidden)
		must(fmt.Fprint(w, `{"status":403,"code":"forbidden"}`))
	})
	api := must(client.New(client.Config{URL: "http://localhost", HTTP: &http.Client{Transport: httpapi.InProcess{Handler: forbids}}}))
	o := s.options("orders", "copy")
	_, err := Topic(s.ctx, s.conn, api, o)
	s.wantError(err, client.ErrForbidden, "--include-purged")
	o.IncludePurged = true
	must(Topic(s.ctx, s.conn, api, o))
	s.wantRecords("copy", "0 a")
}
