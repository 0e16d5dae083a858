package auditor_test

import (
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memstore"
)

func TestDeletionFinishesAfterALostRetirement(t *testing.T) {
	expire := func(e *erasure) { e.Raise(3) }
	for _, c := range []struct {
		name     string
		rowBytes int
		settled  bool
		delete   func(*erasure)
	}{
		{"deleted from a pack", 256, true, (*erasure).remove},
		{"deleted stream object", 2048, true, (*erasure).remove},
		{"deleted from slots", 256, false, (*erasure).remove},
		{"expired pack", 256, true, expire},
		{"expired slots", 256, false, expire},
	} {
		t.Run(c.name, func(t *testing.T) {
			e := newErasure(audittest.New(t, memstore.Options{}), c.rowBytes)
			if c.settled {
				e.RunDry()
			}
			e.Policy(catalog.Retention{Mode: catalog.RetentionInterest})
			c.delete(e)
			// Only the job's last commit survives the failover.
			for _, m := range slices.Concat(e.Markers(catalog.DutyTeardown), e.Markers(catalog.DutyReclaim)) {
				e.Must(e.DB.Resolve(e.Ctx(), m.MarkerRef))
			}
			if len(e.holders()) == 0 {
				t.Fatal("no object holds deleted rows")
			}
			for range 5 {
				e.Clock.Advance(time.Hour)
				e.audit(auditor.Config{GCMaxAge: time.Hour})
			}
			if keys := e.holders(); len(keys) > 0 {
				t.Errorf("deleted rows are still stored in %v", keys)
			}
		})
	}
}

// A slot that is never settled keeps all later slots of its chain in the bucket.
func TestLostRetirementDoesNotHoldSlotsUntilTheirDeadline(t *testing.T) {
	e := newErasure(audittest.New(t, memstore.Options{}), 256)
	e.remove()
	for _, m := range e.Markers(catalog.DutyTeardown) {
		e.Must(e.DB.Resolve(e.Ctx(), m.MarkerRef))
	}
	for range 15 {
		e.Clock.Advance(20 * time.Minute)
		e.audit(auditor.Config{})
	}
	if pending := e.Markers(catalog.DutySettle); len(pending) > 0 {
		t.Errorf("%d slots are not settled: %s", len(pending), pending[0].LastError)
	}
	if keys := e.holders(); len(keys) > 0 {
		t.Errorf("deleted rows are still stored in %v", keys)
	}
}
