package auditor_test

import (
	"slices"
	"testing"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memstore"
)

// A purge removes the catalog's record of the delete, by which a scan hides the rows that it has downloaded.
func TestAPausedScanOmitsPurgedRows(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ compacted, recreated bool }{{}, {compacted: true}, {recreated: true}, {true, true}} {
		e := newErasure(audittest.NewOnSQLite(t, memstore.Options{}), 256)
		from := e.Next()
		e.Slot(audittest.Write{Stream: "kept", Rows: 100}, audittest.Write{Stream: "gone", Rows: 10}, audittest.Write{Stream: "kept", Rows: 100})
		if c.compacted {
			e.audit(auditor.Config{})
		}
		r, err := coldload.New(e.DB, e.Classes, coldload.Config{Clock: e.Clock.Now})
		e.Must(err)
		rows, wantGone := map[string]int{}, 0
		for row, err := range r.Scan(e.Ctx(), e.Chain, from) {
			e.Must(err)
			rows[row.Stream]++
			if row.Seq != from {
				continue
			}
			e.remove()
			e.purge("gone")
			e.audit(auditor.Config{})
			if slices.Contains(e.streams(), "gone") {
				t.Fatal("the stream was not forgotten")
			}
			if c.recreated {
				wantGone = 1
				e.Slot(audittest.Write{Stream: "gone", Rows: wantGone})
			}
		}
		if rows["kept"] != 200 || rows["gone"] != wantGone {
			t.Errorf("%+v: read %v, want 200 kept rows and %d of the purged name", c, rows, wantGone)
		}
	}
}
