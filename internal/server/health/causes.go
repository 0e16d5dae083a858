package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/latency"
)

// dependency describes the database or the bucket, for the rules that they share.
type dependency struct {
	name, unit   string
	limitSeconds float64
	seconds      func(Dependencies) float64
	check        string
}

var (
	theDatabase = dependency{
		name: "database", unit: "round trip", limitSeconds: latency.SlowCatalog.Seconds(),
		seconds: func(d Dependencies) float64 { return d.CatalogSeconds },
		check:   "check the load, disk and standby of the catalog's database, and the network to it",
	}
	theBucket = dependency{
		name: "bucket", unit: "request", limitSeconds: latency.SlowBucket.Seconds(),
		seconds: func(d Dependencies) float64 { return d.BucketSeconds },
		check:   "check the object store's health, and the network to it",
	}
)

const keepRunning = "Leave the writers running; they recover by themselves."

const checkHeartbeats = "After a database outage, this clears within seconds. If it persists, check the writer's log and its connection to the catalog."

func (dep dependency) slowFor(d Dependencies) bool { return dep.seconds(d) >= dep.limitSeconds }

// slowness is for whom a dependency is slow.
type slowness struct {
	dependency
	processes    []string
	worstSeconds float64
	// shared means that no server finds it clearly faster. A command on a nearer host does not count.
	shared bool
}

func (st *Status) slownessOf(dep dependency) slowness {
	s := slowness{dependency: dep}
	fastElsewhere := false
	for _, d := range st.Dependencies {
		took := dep.seconds(d)
		if dep.slowFor(d) {
			s.processes, s.worstSeconds = append(s.processes, d.Process()), max(s.worstSeconds, took)
		}
		clearlyFast := took > 0 && took < dep.limitSeconds/2
		fastElsewhere = fastElsewhere || clearlyFast && d.Address != ""
	}
	s.shared = len(s.processes) > 0 && !fastElsewhere
	return s
}

func (s slowness) problem() Problem {
	state, who := "slow", strings.Join(s.processes, ", ")
	took := LatencyText(s.worstSeconds) + " per " + s.unit
	if s.worstSeconds >= latency.MayBeUnanswered.Seconds() {
		state, took = "slow or unreachable", "waited "+LatencyText(s.worstSeconds)+" for a response"
	}
	if s.shared {
		return Problem{fmt.Sprintf("The %s is %s: %s, as measured by %s.", s.name, state, took, who), "Fix this first: " + s.check + ". " + keepRunning}
	}
	return Problem{
		fmt.Sprintf("The %s is %s for %s: %s. Its latest responses to other servers were fast.", s.name, state, who, took),
		fmt.Sprintf("Check the load and the network there. An idle server's measurement can be 30 s old, so also %s.", s.check),
	}
}

// lacks reports whether any process has met a shortage of the database, which affects all of them.
func (st *Status) lacks(s latency.Shortage) bool {
	return slices.ContainsFunc(st.Dependencies, func(d Dependencies) bool { return d.CatalogLacks == s })
}

// databaseFull also covers SQLite and older writers, of which only the text of an error is known.
func (st *Status) databaseFull() bool {
	refused := func(s Shard) bool { return strings.Contains(s.LastError, catalog.ErrNoSpace.Error()) }
	return st.lacks(latency.NoDisk) || slices.ContainsFunc(st.Shards, refused)
}

// databaseImpaired reports whether any running process may be unable to record its heartbeats and leases.
func (st *Status) databaseImpaired() bool {
	return st.Outage != nil || st.CommitsStalled() || st.databaseFull() || st.lacks(latency.NoConnections) || st.slownessOf(theDatabase).shared
}

// dependencyProblems puts the causes that all processes share before those of a few.
func (st *Status) dependencyProblems() []Problem {
	var shared, local []Problem
	if st.databaseFull() {
		shared = append(shared, Problem{"The database's disk is full, so writes to the catalog fail.", "Fix this first: free or add disk space for the database. " + keepRunning})
	}
	if st.lacks(latency.NoConnections) && st.Outage == nil {
		shared = append(shared, Problem{
			"The database's connection slots are full, so it refuses new connections.",
			"Fix this first: raise max_connections, or close other clients' connections. " + keepRunning,
		})
	}
	measured := []dependency{theDatabase, theBucket}
	if st.CommitsStalled() || st.inOutage() { // which explains the database's latency
		measured = []dependency{theBucket}
	}
	for _, dep := range measured {
		if s := st.slownessOf(dep); s.shared {
			shared = append(shared, s.problem())
		} else if len(s.processes) > 0 {
			local = append(local, s.problem())
		}
	}
	return append(shared, local...)
}

// unlessDependency replaces the advice for work that a dependency may be holding up.
func (st *Status) unlessDependency(next string) string {
	if len(st.dependencyProblems()) == 0 && !st.inOutage() {
		return next
	}
	return "Fix the database or the bucket first, then run: strandline status"
}
