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
	for _, p := range mirrorPlants() {
		t.Run(strings.TrimPrefix(p.Name, "mirror: "), func(t *testing.T) {
			t.Parallel()
			runClean(t, p.Tuned(Default(1)))
		})
	}
}

// TestMirrorWithAutoWriters covers failovers, clients of brokers, and deletes.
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
			with := []func(Config) Config{Config.WithAutoWriters, Config.WithBrokers, Config.WithDeletes}[n/4%3]
			runClean(t, with(Default(n)).WithMirror())
		})
	}
}
