//go:build unix

package cluster

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

var (
	seed   = flag.Uint64("seed", 0, "seed of the faults and the load; 0 picks one")
	binary = flag.String("binary", "", "the command to test; built if empty")
)

// buildDir holds the command, which all tests share.
var buildDir string

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		_ = os.RemoveAll(buildDir) // only a temporary binary
		os.Exit(code)
	}))
}

var buildOnce = sync.OnceValue(func() (err error) {
	if *binary != "" {
		return nil
	}
	if buildDir, err = os.MkdirTemp("", "strandline-build-"); err != nil {
		return err
	}
	*binary = filepath.Join(buildDir, "strandline")
	return child.Build(context.Background(), *binary)
})

// deployments limits how many scenarios run at once.
var deployments = make(chan struct{}, 3)

// test runs a scenario. The named counters must reach their minimums, or the run proved nothing.
func (s scenario) test(t *testing.T, least map[string]int, script func(*run)) {
	t.Helper()
	if testing.Short() {
		t.Skip("runs a whole deployment on real servers")
	}
	t.Parallel()
	if s.Postgres {
		pgserver.Require(t)
	}
	deployments <- struct{}{}
	defer func() { <-deployments }()
	dir, err := os.MkdirTemp("", "strandline-cluster-") // kept if the run fails
	if err := errors.Join(err, buildOnce()); err != nil {
		t.Fatal(err)
	}
	s.Binary, s.seed = *binary, cmp.Or(*seed, rand.Uint64())
	t.Logf("seed %d, logs in %s/logs", s.seed, dir)
	report, err := s.run(t.Context(), dir, script)
	if testing.Verbose() && err == nil {
		t.Log("\n" + strings.Join(report.events, "\n"))
	}
	t.Logf("\n%s", report)
	if err != nil {
		t.Fatal(err)
	}
	for what, n := range least {
		if got := report.count(what); got < n {
			t.Errorf("%s: %d, want at least %d", what, got, n)
		}
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Error(err)
	}
}

// awaitCount waits until a counter has reached n.
func (r *run) awaitCount(what string, n int) {
	r.until(what, func() (bool, error) { return r.count(what) >= n, nil })
}
