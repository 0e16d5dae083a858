package sim_test

import (
	"flag"
	"os"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sim"
)

var erasureSeeds = flag.Uint64("erasureseeds", 12, "how many seeds TestErasuresOverHTTP runs, starting at -from")

// TestErasuresOverHTTP erases a prefix through any writer, while clients follow, pull and read. Half of the seeds mirror.
// In a third, the clients share a prefix cursor instead.
func TestErasuresOverHTTP(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	seeds, coverage := *erasureSeeds, sim.Coverage{}
	for n := *from; n < *from+seeds; n++ {
		cfg := sim.Default(n).WithBrokers().WithErasures()
		if n/2%3 == 1 {
			cfg = sim.Default(n).WithPrefixCursor().WithErasures()
		}
		if n/4%2 == 1 {
			cfg = cfg.WithMirror()
		}
		if *show {
			cfg.Trace = os.Stdout
		}
		r := run(t, cfg)
		if err := r.Err(); err != nil {
			t.Errorf("%v\nagain: go test ./internal/harness/sim -run 'TestErasuresOverHTTP$' -from=%d -erasureseeds=1 -show", err, n)
		}
		coverage.Add(r.Coverage)
	}
	if seeds < 12 {
		return
	}
	for _, what := range coverage.Missing([]string{"broker erase fine", "erased row replaced with a gap", "receipt complete", "erasure by field", "broker prefix pull fine"}) {
		t.Errorf("no seed had: %s", what)
	}
}
