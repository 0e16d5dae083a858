package sim_test

import (
	"flag"
	"os"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sim"
)

var deleteSeeds = flag.Uint64("deleteseeds", 20, "how many seeds TestDeletes runs, starting at -from")

// TestDeletes deletes a stream through any writer during conditional appends, under random faults.
func TestDeletes(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	seeds, coverage := *deleteSeeds, sim.Coverage{}
	for n := *from; n < *from+seeds; n++ {
		cfg := sim.Default(n).WithDeletes()
		if *show {
			cfg.Trace = os.Stdout
		}
		r := run(t, cfg)
		if err := r.Err(); err != nil {
			t.Errorf("%v\nagain: go test ./internal/harness/sim -run 'TestDeletes$' -from=%d -deleteseeds=1 -show", err, n)
		}
		coverage.Add(r.Coverage)
	}
	for _, what := range coverage.Names() {
		t.Logf("%6d %s", coverage[what], what)
	}
	if seeds < 20 {
		return
	}
	for _, what := range coverage.Missing([]string{
		"broker delete fine", "broker forwarded delete fine", "broker delete lease-lost", // it waited in vain for a takeover
		"broker conditional append fine", "broker forwarded conditional append condition-failed", "slow failover",
	}) {
		t.Errorf("no seed had: %s", what)
	}
}
