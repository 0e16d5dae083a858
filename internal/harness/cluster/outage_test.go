//go:build linux

package cluster

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/harness/effort"
)

// testOutage requires that every sender and a bulk load get acknowledgements through each writer, once the
// outage has lasted for d. Afterwards, each of their rows must be stored once.
func testOutage(t *testing.T, begin databaseOutage, d time.Duration) {
	setupMirrored.scenario().test(t, map[string]int{markedRowsRead: 1}, func(r *run) {
		g := &gameDay{run: r, setup: setupMirrored}
		g.startStrandline()
		s := g.startSenders()
		func() {
			defer begin(g)()
			g.sleep(d)
			s.awaitAcks(len(g.brokers))
			s.load("bulk")
		}()
		s.awaitAcks(1)
		pauses, failures := s.endRound()
		g.event("the longest pauses of %q were %v, and %d attempts failed", senderKinds(), pauses, failures)
		s.judge()
	})
}

func TestAppendsContinueWithoutTheDatabase(t *testing.T) {
	testOutage(t, (*gameDay).cutDatabase, assign.Trust)
}

func TestAppendsOutlastEveryDatabaseOutage(t *testing.T) {
	effort.Sweep(t)
	t.Parallel()
	t.Run("unreachable", func(t *testing.T) { testOutage(t, (*gameDay).cutDatabase, 170*time.Second) })
	for name, begin := range map[string]databaseOutage{
		"stopped": (*gameDay).stopDatabase, "frozen": (*gameDay).freezeDatabase, "full": (*gameDay).exhaustConnections,
		"no standby": (*gameDay).killStandby, "failover": (*gameDay).killPrimary,
	} {
		t.Run(name, func(t *testing.T) { testOutage(t, begin, 40*time.Second) }) // longer than any limit of a connection
	}
}
