package catalogtest

import (
	"slices"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
)

func testEventRetention(t *testing.T, open Open) {
	if testing.Short() {
		t.Skip("fills the event log")
	}
	w := NewWorld(t, open)
	record := func(kind string, n int) {
		for events := range slices.Chunk(slices.Repeat([]catalog.AuditRow{{Kind: kind}}, n), 5000) {
			w.OK(streambatch.AuditAll(w.Ctx, w.C, events))
		}
	}
	record("takeover", 2)
	record("user-set", 3)
	record("trim", 3)
	record(catalog.AuditLoss, 1)
	record("damage", streambatch.IncidentsKept+5)
	record("routine", catalog.AuditKept+2000)
	record("routine", 100)
	w.OK(w.C.Audit(w.Ctx, "routine", "", ""))

	kept := map[string]int{}
	for after := int64(0); ; {
		page, err := w.C.AuditRows(w.Ctx, after, 0)
		w.OK(err)
		if len(page) == 0 {
			break
		}
		for _, e := range page {
			kept[e.Kind]++
			after = e.Seq
		}
	}
	for kind, want := range map[string]int{"takeover": 2, "user-set": 3, "trim": 0, catalog.AuditLoss: 1, "damage": streambatch.IncidentsKept, "routine": catalog.AuditKept} {
		Equal(t, "events of the kind "+kind, kept[kind], want)
	}
}
