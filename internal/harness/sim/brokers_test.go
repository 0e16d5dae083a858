package sim_test

import (
	"flag"
	"fmt"
	"log/slog"
	"os"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sim"
)

var brokerSeeds = flag.Uint64("brokerseeds", seedsByTier(12, 40), "how many seeds TestBrokers runs, starting at -from")

// TestBrokers runs appends, reads, follows and cursors through any writer, under random faults.
func TestBrokers(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	seeds, coverage := *brokerSeeds, sim.Coverage{}
	for n := *from; n < *from+seeds; n++ {
		cfg := sim.Default(n).WithProbes()
		if *show {
			cfg.Trace = os.Stdout
		}
		if *logs {
			cfg.Log = slog.New(slog.NewTextHandler(os.Stdout, nil))
		}
		r := run(t, cfg)
		if err := r.Err(); err != nil {
			t.Errorf("%v\nagain: go test ./internal/harness/sim -run 'TestBrokers$' -from=%d -brokerseeds=1 -show", err, n)
		}
		coverage.Add(r.Coverage)
	}
	for _, what := range coverage.Names() {
		t.Logf("%6d %s", coverage[what], what)
	}
	if seeds < 40 {
		return
	}
	for _, what := range coverage.Missing([]string{
		"broker forwarded append fine", "broker forwarded pull fine", "broker forwarded ack fine", "broker forwarded read fine",
		"broker read at the owner", "broker read without the owner", "broker read unpublished-rows",
		"broker follow fine", "broker follow forked", "probe fine", "probe failed", "handover", "slow failover", "row lost with its disk",
	}) {
		t.Errorf("no seed had: %s", what)
	}
}

// TestOneSeedOneRunWithBrokers is TestOneSeedOneRun with the network. Every third seed also runs with mirroring.
func TestOneSeedOneRunWithBrokers(t *testing.T) {
	if testing.Short() {
		t.Skip("runs seeds twice")
	}
	for n := range uint64(max(*replays, 3)) {
		cfg := sim.Default(*from + n).WithBrokers()
		t.Run(fmt.Sprint(cfg.Seed), func(t *testing.T) { replay(t, cfg) })
		if cfg.Seed%3 == 0 {
			t.Run(fmt.Sprint(cfg.Seed, " mirrored"), func(t *testing.T) { replay(t, cfg.WithMirror()) })
		}
	}
}
