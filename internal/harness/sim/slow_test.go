package sim_test

import (
	"flag"
	"log/slog"
	"os"
	"testing"

	"github.com/strandline/strandline/internal/harness/sim"
)

var slowSeeds = flag.Uint64("slowseeds", seedsByTier(4, 12), "how many seeds TestSlowDependencies runs, starting at -from")

// Twelve consecutive seeds cover both dependencies and both kinds of clients, for one writer and for all.
func TestSlowDependencies(t *testing.T) {
	if testing.Short() {
		t.Skip("each seed runs three writers for four virtual minutes")
	}
	for n := *from; n < *from+*slowSeeds; n++ {
		cfg := sim.Slow(n)
		if *show {
			cfg.Trace = os.Stdout
		}
		if *logs {
			cfg.Log = slog.New(slog.NewTextHandler(os.Stdout, nil))
		}
		r := run(t, cfg)
		if err := r.Err(); err != nil {
			t.Errorf("%v\nagain: go test ./internal/harness/sim -run TestSlowDependencies -from=%d -slowseeds=1 -show", err, n)
		}
		t.Logf("seed %d: %d steps, trace %x", n, r.Steps, r.Hash)
	}
}
