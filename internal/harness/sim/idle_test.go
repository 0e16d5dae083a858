package sim_test

import (
	"flag"
	"os"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sim"
)

var idleSeeds = flag.Uint64("idleseeds", 12, "how many seeds TestIdleExpiry runs, starting at -from")

// TestIdleExpiry appends to a stream just as it expires, under random faults. Half of the seeds mirror.
func TestIdleExpiry(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	seeds, coverage := *idleSeeds, sim.Coverage{}
	for n := *from; n < *from+seeds; n++ {
		cfg := sim.Default(n).WithIdleExpiry()
		if n/4%2 == 1 {
			cfg = cfg.WithMirror()
		}
		if *show {
			cfg.Trace = os.Stdout
		}
		r := run(t, cfg)
		if err := r.Err(); err != nil {
			t.Errorf("%v\nagain: go test ./internal/harness/sim -run 'TestIdleExpiry$' -from=%d -idleseeds=1 -show", err, n)
		}
		coverage.Add(r.Coverage)
	}
	for _, what := range coverage.Names() {
		t.Logf("%6d %s", coverage[what], what)
	}
	if seeds < 12 {
		return
	}
	for _, what := range coverage.Missing([]string{"idle stream deleted by its owner", "idle stream starts again", "idle commit of a frozen owner"}) {
		t.Errorf("no seed had: %s", what)
	}
}
