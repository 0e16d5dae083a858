package sim

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
)

var (
	mirrorSeeds = flag.Uint64("mirrorseeds", 12, "how many seeds TestMirrorWithAutoWriters runs")
	mirrorFrom  = flag.Uint64("mirrorfrom", 1, "the first of them")
)

func runClean(t *testing.T, cfg Config) {
	t.Helper()
	if flag.Lookup("show").Value.String() == "true" {
		cfg.Trace = os.Stdout
	}
	synctest.Test(t, func(t *testing.T) {
		r := Run(cfg)
		if err := r.Err(); err != nil {
			t.Error(err)
		}
	})
}

// TestMirrorScenarios runs each scenario without a bug. TestPlants adds the bugs.
func TestMirrorScenarios(t *testing.T) {
	t.Parallel()
	scenarios := []Plant{
		{Name: "disk fills", tune: mirrorScript(diskFills)},
		{Name: "interleaved local rows", tune: mirrorScript(interleavedLocalRows)},
		{Name: "long bucket outage", tune: mirrorScript(longBucketOutage)},
	}
	for _, p := range append(scenarios, mirrorPlants()...) {
		t.Run(strings.TrimPrefix(p.Name, "mirror: "), func(t *testing.T) {
			t.Parallel()
			runClean(t, p.Tuned(Default(1)))
		})
	}
}

// TestMirrorWithAutoWriters covers failovers and, in every second seed, clients of brokers.
// TestSim mirrors with fixed writers.
func TestMirrorWithAutoWriters(t *testing.T) {
	t.Parallel()
	seeds := *mirrorSeeds
	if testing.Short() {
		seeds = 2
	}
	for n := *mirrorFrom; n < *mirrorFrom+seeds; n++ {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			cfg := Default(n).WithAutoWriters()
			if n/2%2 == 1 {
				cfg = Default(n).WithBrokers()
			}
			runClean(t, cfg.WithMirror())
		})
	}
}
