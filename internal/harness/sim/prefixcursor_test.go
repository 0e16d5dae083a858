package sim_test

import (
	"flag"
	"os"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sim"
)

var prefixSeeds = flag.Uint64("prefixseeds", 12, "how many seeds TestPrefixCursor runs, starting at -from")

// TestPrefixCursor shares a prefix cursor among members that use any writer, under random faults.
func TestPrefixCursor(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	seeds, coverage := *prefixSeeds, sim.Coverage{}
	for n := *from; n < *from+seeds; n++ {
		cfg := sim.Default(n).WithPrefixCursor()
		if *show {
			cfg.Trace = os.Stdout
		}
		r := run(t, cfg)
		if err := r.Err(); err != nil {
			t.Errorf("%v\nagain: go test ./internal/harness/sim -run 'TestPrefixCursor$' -from=%d -prefixseeds=1 -show", err, n)
		}
		coverage.Add(r.Coverage)
	}
	for _, what := range coverage.Names() {
		t.Logf("%6d %s", coverage[what], what)
	}
	if seeds < 12 {
		return
	}
	for _, what := range coverage.Missing([]string{
		"broker prefix pull fine", "broker prefix ack fine", "broker prefix ack reassigned", "broker prefix heartbeat fine", "broker prefix leave fine",
	}) {
		t.Errorf("no seed had: %s", what)
	}
}
