package sim_test

import (
	"flag"
	"fmt"
	"log/slog"
	"os"
	"testing"

	"github.com/strandline/strandline/internal/harness/sim"
)

var outageSeeds = flag.Uint64("outageseeds", seedsByTier(4, 12), "how many seeds TestAppendsContinueInAnOutage runs, starting at -from")

func TestAppendsContinueInAnOutage(t *testing.T) {
	if testing.Short() {
		t.Skip("each seed runs three writers for two virtual minutes")
	}
	for n := *from; n < *from+*outageSeeds; n++ {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			cfg := sim.Outage(n)
			if *show {
				cfg.Trace = os.Stdout
			}
			if *logs {
				cfg.Log = slog.New(slog.NewTextHandler(os.Stdout, nil))
			}
			r := run(t, cfg)
			if err := r.Err(); err != nil {
				t.Errorf("%v\nagain: go test ./internal/harness/sim -run TestAppendsContinueInAnOutage -from=%d -outageseeds=1 -show", err, n)
			}
			t.Logf("%d steps, %d rows acknowledged from stored slots", r.Steps, r.Coverage["acknowledged from a stored slot"])
		})
	}
}
