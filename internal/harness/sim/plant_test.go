package sim_test

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/strandline/strandline/internal/harness/sim"
)

var (
	plantSeeds = flag.Int("plantseeds", 120, "how many seeds a planted fault may take")
	plantRate  = flag.Bool("plantrate", false, "try all -plantseeds seeds, and print how many catch each plant")
	plantName  = flag.String("plant", "", "try the plants alone whose names contain this")
)

// cleanRuns are runs without any plant, each made once.
type cleanRuns struct {
	mu   sync.Mutex
	runs map[uint64]*cleanRun
}

type cleanRun struct {
	once sync.Once
	err  error
}

// err is what a seed's run finds with nothing planted in it.
func (c *cleanRuns) err(t *testing.T, p sim.Plant, seed uint64) error {
	if p.IsTuned() {
		got := run(t, p.Tuned(sim.Default(seed)))
		return got.Err()
	}
	c.mu.Lock()
	r := c.runs[seed]
	if r == nil {
		r = &cleanRun{}
		c.runs[seed] = r
	}
	c.mu.Unlock()
	r.once.Do(func() {
		got := run(t, sim.Default(seed))
		r.err = got.Err()
	})
	return r.err
}

// caught is how a plant was found out.
type caught struct {
	seed  uint64
	seeds int
	steps int
	by    string
}

// TestPlants: every planted bug is noticed within a bounded number of seeds, by a rule
// that is there for it; the same seeds without it are green.
func TestPlants(t *testing.T) {
	if testing.Short() {
		t.Skip("runs hundreds of seeds")
	}
	clean := &cleanRuns{runs: map[uint64]*cleanRun{}}
	plants := sim.Plants()
	if len(plants) < 15 {
		t.Fatalf("only %d plants", len(plants))
	}
	lastSeeds := readPlantSeeds(t)
	found := make([]caught, len(plants))
	t.Run("each", func(t *testing.T) {
		for i, p := range plants {
			if !strings.Contains(p.Name, *plantName) {
				continue
			}
			t.Run(p.Name, func(t *testing.T) {
				t.Parallel()
				if *plantRate {
					printRate(t, p)
				}
				found[i] = catch(t, p, clean, lastSeeds[p.Name])
			})
		}
	})
	var table strings.Builder
	for i, p := range plants {
		if f := found[i]; f.seeds > 0 {
			lastSeeds[p.Name] = f.seed
			fmt.Fprintf(&table, "\n%-52s %3d seeds %5d steps  %.110s", p.Name, f.seeds, f.steps, f.by)
		}
	}
	fmt.Printf("planted, and caught after:%s\n", table.String())
	if *updatePlants {
		writePlantSeeds(t, plants, lastSeeds)
	}
}

// printRate shows whether a plant is caught reliably or by luck.
func printRate(t *testing.T, p sim.Plant) {
	hits := 0
	for n := range uint64(*plantSeeds) {
		r := run(t, p.In(sim.Default(n+1)))
		if _, ok := p.Caught(&r); ok {
			hits++
		}
	}
	fmt.Printf("%3d of %d seeds catch: %s\n", hits, *plantSeeds, p.Name)
}

func catch(t *testing.T, p sim.Plant, clean *cleanRuns, first uint64) caught {
	var other []string
	for tried, seed := range seedOrder(first, uint64(*plantSeeds)) {
		cfg := p.In(sim.Default(seed))
		if *show {
			cfg.Trace = os.Stdout
		}
		r := run(t, cfg)
		if finding, ok := p.Caught(&r); ok {
			if err := clean.err(t, p, seed); err != nil {
				t.Errorf("seed %d is not green without it: %v", seed, err)
			}
			return caught{seed, tried + 1, r.Steps, finding}
		}
		for _, f := range r.Findings {
			other = append(other, fmt.Sprintf("seed %d: %s", seed, f))
		}
	}
	t.Errorf("not caught by %v within %d seeds; what was found instead: %d\n%.4000s", p.Rules, *plantSeeds, len(other), strings.Join(other, "\n"))
	return caught{}
}
