package auditor_test

import (
	"fmt"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// inventory counts what the catalog and the bucket hold.
func (e *erasure) inventory() map[string]int {
	state, err := catalog.AllState(e.Ctx(), e.DB, "")
	e.Must(err)
	events, err := e.DB.AuditRows(e.Ctx(), 0, 0)
	e.Must(err)
	slots, err := e.DB.Slots(e.Ctx(), e.Chain, 1, 0)
	e.Must(err)
	refs, err := e.DB.ChainRefs(e.Ctx(), e.Chain, 1, 0)
	e.Must(err)
	debts, err := e.DB.Debts(e.Ctx())
	e.Must(err)
	counts := map[string]int{
		"streams": len(e.streams()), "refs": len(refs), "slot rows": len(slots), "intents": len(e.Intents()), "events": len(events),
		"state records": len(state), "objects": len(e.Keys()), "bytes of records": len(e.metadata()),
	}
	for _, m := range debts.Markers {
		counts["markers"] += int(m.Standing)
	}
	return counts
}

func TestNothingGrowsWithFinishedStreams(t *testing.T) {
	t.Parallel()
	const perDay, early, late = 300, 2, 10
	e := newErasure(audittest.New(t, memstore.Options{}), 256)
	manager := streamops.New(journal.New(e.DB, e.Classes).Catalog(), e.Classes, nil)
	var before map[string]int
	for day := 1; day <= late; day++ {
		writes := []audittest.Write{{Stream: fmt.Sprintf("job/%02d/large", day), Rows: 2, Size: 64 << 10}} // gets its own object
		for i := range perDay {
			writes = append(writes, audittest.Write{Stream: fmt.Sprintf("job/%02d/%03d", day, i), Rows: 1, Size: 10})
		}
		e.Slot(writes...)
		e.SettleAll()
		_, err := manager.DeletePrefix(e.Ctx(), "job/", streamops.DeleteOptions{})
		e.Must(err)
		e.audit(forgetSoon)
		e.Clock.Advance(catalog.BurnDelay)
		e.audit(forgetSoon)
		if day == early {
			before = e.inventory()
		}
	}
	after := e.inventory()
	t.Logf("day %d: %v; day %d: %v", early, before, late, after)
	for what, n := range after {
		if n > before[what]*3/2 {
			t.Errorf("%s grew from %d to %d", what, before[what], n)
		}
	}
}
