package sim_test

import (
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sim"
	"github.com/strandline/strandline/internal/harness/tuning"
)

var (
	seeds           = flag.Int("seeds", 24, "how many seeds to run; 0: until stopped")
	from            = flag.Uint64("from", 1, "the first of them; 0: drawn at random")
	one             = flag.Uint64("seed", 0, "run this seed alone")
	show            = flag.Bool("show", false, "print every step")
	mirrored        = flag.Bool("mirror", false, "enable mirroring in every seed of TestSim, not in every fifth")
	forgets         = flag.Bool("forget", false, "forget streams in every seed of TestSim, not in every fourth")
	short           = flag.Bool("shortwindow", false, "use a directory's window in every seed of TestSim, not in one of 17")
	fewRefs         = flag.Bool("fewrefs", false, "use small limits on refs in every seed of TestSim, not in three of 29")
	onlyTopics      = flag.Bool("topics", false, "skip the seeds of TestSim that have no topics")
	onlyClean       = flag.Bool("cleaning", false, "skip the seeds of TestSim that have no compacted topic")
	onlyTxns        = flag.Bool("transactions", false, "skip the seeds of TestSim that have no transactions")
	onlyImports     = flag.Bool("imports", false, "skip the seeds of TestSim that have no imports")
	onlyErasures    = flag.Bool("erasures", false, "skip the seeds of TestSim that have no erasures")
	smallWindow     = flag.Bool("small-window", false, "give every recommended seed small producer tables")
	onlyRecommended = flag.Bool("recommended", false, "skip the seeds of TestSim that do not run the recommended configuration")
	logs            = flag.Bool("logs", false, "print what the processes log")
)

// seedsByTier returns the default number of seeds of a test.
func seedsByTier(inCI, inReleaseCheck uint64) uint64 {
	if effort.Exhaustive() {
		return inReleaseCheck
	}
	return inCI
}

func TestMain(m *testing.M) {
	sim.Prepare()
	tuning.Tests{M: m}.Run()
}

func run(t *testing.T, cfg sim.Config) (r sim.Result) {
	t.Helper()
	synctest.Test(t, func(*testing.T) { r = sim.Run(cfg) })
	return r
}

// round is how many seeds a soak runs between two words.
const round = 200

// TestSim runs seeds, and every rule after every step of each.
func TestSim(t *testing.T) {
	first, n := *from, *seeds
	if first == 0 {
		first = rand.Uint64N(1 << 40)
	}
	if *one != 0 {
		first, n = *one, 1
	}
	var sum totals
	for n == 0 && !t.Failed() { // a soak
		sum.run(t, first, round)
		sum.print()
		first += round
	}
	if n > 0 {
		sum.run(t, first, n)
	}
	sum.print()
	sum.enough(t)
}

// totals are of all seeds so far.
type totals struct {
	mu         sync.Mutex // below
	seeds      int
	steps      int
	rows       int
	virtual    time.Duration
	coverage   sim.Coverage
	withTopics sim.Coverage
	began      time.Time
	// exempted counts the seeds in which each exemption applied.
	exempted sim.Coverage
}

func (s *totals) run(t *testing.T, first uint64, n int) {
	t.Helper()
	if s.coverage == nil {
		s.coverage, s.withTopics, s.began = sim.Coverage{}, sim.Coverage{}, time.Now()
		s.exempted = sim.Coverage{}
	}
	t.Run(fmt.Sprint("from", first), func(t *testing.T) {
		for i := range uint64(n) {
			if !selected(first + i) {
				continue
			}
			t.Run(fmt.Sprint(first+i), func(t *testing.T) {
				t.Parallel()
				s.add(seed(t, first+i))
			})
		}
	})
}

// selected applies the flags that skip seeds.
func selected(n uint64) bool {
	switch {
	case *onlyTopics && !hasTopics(n), *onlyClean && !hasCleaning(n), *onlyTxns && !hasTransactions(n), *onlyRecommended && !isRecommended(n):
		return false
	case *onlyImports && !hasImports(n), *onlyErasures && !hasErasures(n):
		return false
	}
	return true
}

// isRecommended selects five in nine seeds, independently of the choices that depend on n%3.
func isRecommended(n uint64) bool { return n/3%3 == 2 || n/3%9 == 1 || n/3%9 == 4 }

// hasTopics uses a modulus that no other choice does, so topics meet all of those.
// The recommended configuration has more of them.
func hasTopics(n uint64) bool {
	extra := isRecommended(n) && n%13 > 8
	return n%13%3 == 1 || extra
}

// hasCleaning selects two in 13 seeds, all with topics.
func hasCleaning(n uint64) bool { return n%13%6 == 4 }

// hasTransactions selects half of those with cleaning, and at least half of those without.
func hasTransactions(n uint64) bool { return hasTopics(n) && n%13 > 6 }

// hasImports selects a quarter of the seeds with topics, by a modulus that no other choice uses.
func hasImports(n uint64) bool { return hasTopics(n) && n%31%4 == 1 }

// hasErasures selects a quarter of the seeds, by a modulus that no other choice uses.
func hasErasures(n uint64) bool { return n%37%4 == 2 }

func hasShortWindow(n uint64) bool { return n%17 == 9 || *short }

// ordinary returns the run of a seed in TestSim.
func ordinary(n uint64) sim.Config {
	cfg := sim.Default(n)
	if n%11 == 5 && !cfg.Rollback { // a rollback is drawn in graces, and the default one is longer than a run
		cfg = cfg.WithGracesUnset()
	}
	if (n%4 == 0 || *forgets) && cfg.ReadGrace < time.Minute {
		cfg = cfg.WithForgetting()
	}
	if n%5 == 1 || *mirrored {
		cfg = cfg.WithMirror()
	}
	if hasShortWindow(n) {
		cfg = cfg.WithShortWindow()
	}
	if n%29/3 == 5 || *fewRefs {
		cfg = cfg.WithFewRefs()
	}
	if hasTopics(n) {
		cfg = cfg.WithTopics()
	}
	if hasCleaning(n) {
		cfg = cfg.WithCleaning()
	}
	if hasTransactions(n) {
		cfg = cfg.WithTransactions()
	}
	if hasImports(n) {
		cfg = cfg.WithImports()
	}
	if hasErasures(n) {
		cfg = cfg.WithErasures()
	}
	switch {
	case isRecommended(n):
		return recommended(cfg)
	case n%19 < 4:
		return cfg.WithRestarts()
	case n%19 < 7:
		return cfg.WithEmbeddedCatalog()
	}
	return cfg
}

func recommended(cfg sim.Config) sim.Config {
	cfg = cfg.Recommended()
	if cfg.Seed%7 < 3 || *smallWindow {
		cfg = cfg.WithSmallWindow()
	}
	if cfg.Seed%23 < 11 {
		cfg = cfg.WithStandbyOutages()
	}
	return cfg
}

// seed runs one.
func seed(t *testing.T, n uint64) sim.Result {
	t.Helper()
	cfg := ordinary(n)
	if *show {
		cfg.Trace = os.Stdout
	}
	if *logs {
		cfg.Log = slog.New(slog.NewTextHandler(os.Stdout, nil))
	}
	r := run(t, cfg)
	if err := r.Err(); err != nil {
		t.Errorf("%v\nagain: go test ./internal/harness/sim -run 'TestSim$' -seed=%d -show", err, n)
	}
	if isRecommended(n) && len(r.Exemptions) > 0 {
		t.Errorf("exemptions applied to a recommended configuration: %v", r.Exemptions)
	}
	return r
}

func (s *totals) add(r sim.Result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seeds++
	s.steps += r.Steps
	s.rows += r.Rows
	s.virtual += r.Virtual
	s.coverage.Add(r.Coverage)
	for name := range r.Exemptions {
		s.exempted[name]++
	}
	if hasTopics(r.Seed) {
		s.withTopics.Add(r.Coverage)
	}
}

// print says what was run, if it was many.
func (s *totals) print() {
	if s.seeds < round && !*onlyClean && !*onlyTxns && !*onlyImports && !*onlyErasures && !*onlyRecommended {
		return
	}
	took := time.Since(s.began)
	fmt.Printf("%d seeds in %v (%.1f a second): %d steps, %d rows acknowledged, %v of virtual time\n",
		s.seeds, took.Round(time.Second), float64(s.seeds)/took.Seconds(), s.steps, s.rows, s.virtual.Round(time.Hour))
	for _, what := range s.coverage.Names() {
		fmt.Printf("  %9d  %s (%d with topics)\n", s.coverage[what], what, s.withTopics[what])
	}
	fmt.Println("seeds in which each exemption applied:")
	for _, e := range sim.Exemptions() {
		fmt.Printf("  %9d  %s: %s\n", s.exempted[e.Name], e.Cause, e.Name)
	}
}

// coverSeeds are as many as have to come by everything.
const coverSeeds = 500

// enough: a fault that is never injected, and a step of a duty that is never taken, is not
// tested by many seeds any more than by none.
func (s *totals) enough(t *testing.T) {
	t.Helper()
	const rare = "duty reap-check: armed since"
	r := run(t, sim.Default(1).WithRearmedReapCheck())
	if err := r.Err(); err != nil || r.Coverage[rare] == 0 {
		t.Errorf("the script for %q reached it %d times: %v", rare, r.Coverage[rare], err)
	}
	if s.seeds < coverSeeds || *onlyTopics || *onlyClean || *onlyTxns || *onlyImports || *onlyErasures || *onlyRecommended {
		return
	}
	s.coverage[rare] += r.Coverage[rare]
	for _, what := range s.missing() {
		t.Errorf("%d seeds never came by: %s", s.seeds, what)
	}
}

func (s *totals) missing() []string {
	missing := s.coverage.Missing(sim.Wanted())
	for _, what := range s.withTopics.Missing(sim.WantedWithTopics()) {
		missing = append(missing, what+", with topics")
	}
	return missing
}
