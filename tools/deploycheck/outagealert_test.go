package deploycheck

import (
	"slices"
	"testing"

	"github.com/prometheus/prometheus/promql/promqltest"
)

// An outage silences the alerts whose advice would be wrong, but only if it explains their symptom.
func TestAlertsDuringADatabaseOutage(t *testing.T) {
	everyWriter := slices.Concat(outage("w", "600", "0"), outage("x", "600", "0"))
	oneWriter := slices.Concat(outage("w", "600", "0"), outage("x", "0", "0"))
	storedSlots := func(n string) []string { return []string{one("strandline_shard_stored_slots", shard, n+constant)} }
	others := map[string]story{
		"StrandlineDatabaseOutage": {fires: everyWriter, quiet: nil}, // it keeps firing after appends have stopped
		"StrandlineShardOwnerless": {fires: oneWriter, quiet: everyWriter},
		"StrandlineDutyStalled":    {fires: oneWriter, quiet: everyWriter},
		"StrandlineRowsOnOneDisk":  {fires: storedSlots("0"), quiet: storedSlots("900")},
	}
	e, at := engine(t), moment(horizon*step*9/10)
	for _, a := range alerts(t) {
		s, ok := others[a.name]
		if !ok {
			continue
		}
		symptom := stories[a.name].fires
		if a.name == "StrandlineDatabaseOutage" {
			symptom = outage("healthy", "0", "0")
		}
		for fires, lines := range map[bool][]string{true: s.fires, false: s.quiet} {
			storage := promqltest.LoadedStorage(t, load(slices.Concat(symptom, lines)...))
			if _, hits, last := window(t, e, storage, a.expr, at.Add(-a.wait), at); (hits > 0) != fires {
				t.Errorf("%s: fires: %t, want %t: %v", a.name, hits > 0, fires, last)
			}
		}
	}
}
