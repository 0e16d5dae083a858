package sim_test

import (
	"flag"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/sim"
)

var backupSeeds = flag.Uint64("backupseeds", seedsByTier(16, 78), "how many seeds TestBackups runs, starting at -from")

// withBackups is the run of a seed in TestSim, with backups and reads without the catalog. One in 13 has HTTP clients instead.
func withBackups(n uint64) sim.Config {
	if n%13 == 2 {
		return sim.Default(n).WithProbes().WithBackups().WithBucketReads()
	}
	return ordinary(n).WithBackups().WithBucketReads()
}

func TestBackups(t *testing.T) {
	if testing.Short() {
		t.Skip("restores hundreds of snapshots")
	}
	coverage := sim.Coverage{}
	for n := *from; n < *from+*backupSeeds; n++ {
		if !selected(n) {
			continue
		}
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			cfg := withBackups(n)
			if *show {
				cfg.Trace = os.Stdout
			}
			if *logs {
				cfg.Log = slog.New(slog.NewTextHandler(os.Stdout, nil))
			}
			r := run(t, cfg)
			if err := r.Err(); err != nil {
				t.Errorf("%v\nagain: go test ./internal/harness/sim -run 'TestBackups$' -from=%d -backupseeds=1 -show", err, n)
			}
			coverage.Add(r.Coverage)
		})
	}
	for _, what := range coverage.Names() {
		if strings.HasPrefix(what, "restored ") || strings.HasPrefix(what, "indexed ") {
			t.Logf("%7d  %s", coverage[what], what)
		}
	}
	if *backupSeeds < 26 || *onlyTopics || *onlyClean || *onlyTxns || *onlyImports || *onlyRecommended {
		return
	}
	// Failures have no limit, because every attempt during an outage or a rebuild is one.
	if done, failed := coverage["indexed and read during faults"], coverage["indexed in vain"]; done < 3*int(*backupSeeds) {
		t.Errorf("only %d reads without the catalog succeeded, and %d failed", done, failed)
	}
	for _, what := range coverage.Missing([]string{
		"restored a snapshot of several epochs", "restored a snapshot of a rebuilt deployment", "restored a row that was uploaded during the round",
		"restored a committed transaction", "restored a hidden record", "restored the replacement of a cleaned record", "restored a recreated topic",
		"indexed a stream with a filter", "indexed new rows after a token", "indexed new rows in a later epoch",
		"indexed a row that is aborted", "indexed an open row that commits later",
	}) {
		t.Errorf("no seed %s", what)
	}
}

var omittingSeeds = flag.Uint64("omittingseeds", 6, "how many seeds TestStoreThatOmitsObjects runs, starting at -from")

// TestStoreThatOmitsObjects runs writers, auditors, backups and reads without the catalog on such a store.
func TestStoreThatOmitsObjects(t *testing.T) {
	if testing.Short() {
		t.Skip("restores dozens of snapshots")
	}
	coverage := sim.Coverage{}
	for n := *from; n < *from+*omittingSeeds; n++ {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			r := run(t, withBackups(n).WithOmittingStore())
			if err := r.Err(); err != nil {
				t.Errorf("%v\nagain: go test ./internal/harness/sim -run TestStoreThatOmitsObjects -from=%d -omittingseeds=1", err, n)
			}
			coverage.Add(r.Coverage)
		})
	}
	for _, what := range coverage.Missing([]string{"restored a row that was uploaded during the round", "indexed and read during faults"}) {
		t.Errorf("no seed %s", what)
	}
}

func TestOneSeedOneRunWithBackups(t *testing.T) {
	if testing.Short() {
		t.Skip("runs seeds twice")
	}
	for n := *from; n < *from+uint64(max(*replays, 1)); n++ {
		replay(t, withBackups(n))
	}
}
