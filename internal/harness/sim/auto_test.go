package sim_test

import (
	"flag"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sim"
)

var (
	incidentSeeds = flag.Uint64("incidentseeds", 1, "how many seeds TestAutoIncidents runs, starting at -from")
	autoSeeds     = flag.Uint64("autoseeds", 10, "how many seeds TestAutoWriters runs, starting at -from")
)

// TestAutoWriters runs automatic assignment under all faults and rules.
func TestAutoWriters(t *testing.T) {
	effort.Long(t)
	coverage, moves := sim.Coverage{}, []string{"handover", "fast failover", "slow failover"}
	// Few seeds have a slow failover, and any new catalog query changes which.
	lacksMove := func(ran uint64) bool { return *autoSeeds >= 10 && ran < 40 && len(coverage.Missing(moves)) > 0 }
	for n := *from; n < *from+*autoSeeds || lacksMove(n-*from); n++ {
		cfg := sim.Default(n).WithAutoWriters()
		if *show {
			cfg.Trace = os.Stdout
		}
		if *logs {
			cfg.Log = slog.New(slog.NewTextHandler(os.Stdout, nil))
		}
		r := run(t, cfg)
		if err := r.Err(); err != nil {
			t.Errorf("%v\nagain: go test ./internal/harness/sim -run TestAutoWriters -from=%d -autoseeds=1 -show", err, n)
		}
		coverage.Add(r.Coverage)
	}
	for _, move := range moves {
		if t.Logf("%s: %d", move, coverage[move]); coverage[move] == 0 && *autoSeeds >= 10 {
			t.Errorf("no seed had a %s", move)
		}
	}
}

// TestAutoIncidents runs the scripted fault of each injected assignment bug, without the bug.
func TestAutoIncidents(t *testing.T) {
	effort.Long(t)
	for _, p := range sim.Plants() {
		name, ok := strings.CutPrefix(p.Name, "auto: ")
		if !ok {
			continue
		}
		t.Run(name, func(t *testing.T) {
			for n := *from; n < *from+*incidentSeeds; n++ {
				r := run(t, p.Tuned(sim.Default(n)))
				if err := r.Err(); err != nil {
					t.Error(err)
				}
				t.Logf("seed %d: %d steps, trace %x", n, r.Steps, r.Hash)
			}
		})
	}
}
