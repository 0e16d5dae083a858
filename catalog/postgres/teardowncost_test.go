package postgres

import (
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/reap"
)

func TestTeardownStatements(t *testing.T) {
	t.Parallel()
	const streams, most = 1000, 150
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	server := pgserver.Start(t, pgserver.Options{Settings: map[string]string{"log_statement": "all", "log_parameter_max_length": "0"}})
	ctx, d := t.Context(), openWith(t, Options{DSN: server.NewDatabase(t)})
	prepareChain(t, d)
	slot := slotOf(testChain, 1, streams)
	_, err := d.AbsorbSlot(ctx, slot)
	must(err)
	var cuts []catalog.StreamCut
	for i := range slot.Refs {
		cuts = append(cuts, catalog.StreamCut{Name: slot.Refs[i].Stream, Delete: true})
	}
	_, err = d.TrimStreams(ctx, cuts)
	must(err)
	markers, err := d.TakeDue(ctx, catalog.Take{Duties: []catalog.Duty{catalog.DutyTeardown}, Owner: "a", Lease: time.Hour, Limit: streams})
	must(err)
	store, err := objstore.New(memstore.New(memstore.Options{}), objstore.Config{})
	must(err)
	classes := objstore.Classes{"standard": {store}}

	before, err := server.Statements()
	must(err)
	retired := 0
	for _, r := range reap.NewWalker(d, classes).RunOnce(ctx, markers) {
		must(r.Err)
		retired += r.Retired
	}
	after, err := server.Statements()
	must(err)
	left, err := d.MarkersOf(ctx, catalog.DutyTeardown, "", 1)
	must(err)
	t.Logf("%d statements", after-before)
	if retired != streams || len(left) != 0 || after-before > most {
		t.Errorf("%d refs retired in %d statements, want %d in at most %d; markers left: %v", retired, after-before, streams, most, left)
	}
}
