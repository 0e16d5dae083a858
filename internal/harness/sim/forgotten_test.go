package sim

import (
	"flag"
	"fmt"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
)

var forgetSeeds = flag.Uint64("forgetseeds", 4, "how many seeds TestForget runs")

// TestForget forgets and re-creates a stream among rebuilds, rollbacks and returning disks.
func TestForget(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	for name, actions := range map[string]func(*script){"recreate": forgetAndRecreate, "failover": forgetAfterFailover} {
		for seed := range *forgetSeeds {
			t.Run(fmt.Sprint(name, seed+1), func(t *testing.T) {
				t.Parallel()
				cfg := Default(seed + 1)
				forgetting(actions)(&cfg)
				runClean(t, cfg)
			})
		}
	}
}
