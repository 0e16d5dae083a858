package sim_test

import (
	"encoding/json"
	"flag"
	"os"
	"slices"
	"testing"

	"github.com/strandline/strandline/internal/harness/sim"
)

// plantSeedsFile has the seed that last caught each injected bug, unless that was seed 1.
// An outdated entry only costs time, because the other seeds are tried after it.
const plantSeedsFile = "testdata/plantseeds.json"

var updatePlants = flag.Bool("update-plants", false, "record the seeds that catch the injected bugs in "+plantSeedsFile)

func readPlantSeeds(t *testing.T) map[string]uint64 {
	t.Helper()
	text, err := os.ReadFile(plantSeedsFile)
	if err != nil {
		t.Fatal(err)
	}
	byName := map[string]uint64{}
	if err := json.Unmarshal(text, &byName); err != nil {
		t.Fatalf("%s: %v", plantSeedsFile, err)
	}
	return byName
}

func writePlantSeeds(t *testing.T, plants []sim.Plant, byName map[string]uint64) {
	t.Helper()
	kept := map[string]uint64{}
	for _, p := range plants {
		if byName[p.Name] > 1 {
			kept[p.Name] = byName[p.Name]
		}
	}
	text, err := json.MarshalIndent(kept, "", "\t")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(plantSeedsFile, append(text, '\n'), 0o644); err != nil {
		t.Fatal(err)
	}
}

// seedOrder returns the seeds 1 to last. It starts with first, if that is one of them.
func seedOrder(first, last uint64) (order []uint64) {
	for n := uint64(1); n <= last; n++ {
		if n == first {
			order = slices.Insert(order, 0, n)
		} else {
			order = append(order, n)
		}
	}
	return order
}

func TestARecordedSeedChangesOnlyTheOrder(t *testing.T) {
	for first, want := range map[uint64][]uint64{0: {1, 2, 3}, 3: {3, 1, 2}, 4: {1, 2, 3}} {
		if got := seedOrder(first, 3); !slices.Equal(got, want) {
			t.Errorf("with seed %d recorded, the order is %v, want %v", first, got, want)
		}
	}
}
