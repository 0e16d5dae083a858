package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/internal/server/volumes"
	"github.com/strandline/strandline/segment"
)

// Liveness is a writer's response to a check that needs neither the catalog nor the bucket.
type Liveness struct {
	// Run identifies the process of an automatic writer.
	Run          string
	Dependencies Dependencies
	// Limiting means that it has a limited caller, whose name needs a token.
	Limiting bool
}

// WriterAddresses returns where writers may be running, even if their heartbeats and leases have lapsed.
func (st *Status) WriterAddresses() []string {
	addresses := map[string]bool{}
	for i := range st.Chains {
		if c := &st.Chains[i]; !c.Closed {
			addresses[c.Address] = true
		}
	}
	for _, m := range st.Members {
		addresses[m.Address] = true
	}
	for address := range st.absent {
		addresses[address] = true
	}
	delete(addresses, "")
	return sorted(addresses)
}

// AddLiveness records the measurements of this process, and of the writers that responded, by address.
// For the other writers, a recent heartbeat supplies them.
func (st *Status) AddLiveness(own Dependencies, responses map[string]Liveness) {
	st.alive = maps.Clone(responses)
	for address := range st.absent {
		if !st.runsWhileAbsent(address) && !slices.ContainsFunc(st.Chains, func(c Chain) bool { return !c.Closed && c.Address == address }) {
			delete(st.alive, address) // the address may now belong to another deployment
		}
	}
	byAddress := map[string]Dependencies{}
	for _, m := range st.Members {
		if m.State != memberSilent {
			byAddress[m.Address] = dependenciesAt(m.Address, m.latency)
		}
	}
	for address, l := range st.alive {
		l.Dependencies.Address = address
		byAddress[address] = l.Dependencies
	}
	own.BucketSeconds = max(own.BucketSeconds, st.BucketProbe.Seconds())
	byAddress[own.Address] = own
	maps.DeleteFunc(byAddress, func(address string, d Dependencies) bool { return d == Dependencies{Address: address} })
	st.Dependencies = slices.SortedFunc(maps.Values(byAddress), func(a, b Dependencies) int { return cmp.Compare(a.Address, b.Address) })
}

// runsWhileAbsent reports whether a writer responded although it has neither shards nor a recent heartbeat.
func (st *Status) runsWhileAbsent(address string) bool {
	run, absent := st.absent[address]
	return absent && st.alive[address].Run == run
}

func (st *Status) absentProblems() (out []Problem) {
	for _, address := range sorted(st.absent) {
		if st.runsWhileAbsent(address) && !st.databaseImpaired() {
			out = append(out, Problem{
				fmt.Sprintf("The writer at %s is running, but its heartbeats do not reach the catalog, so it gets no shards.", address),
				checkHeartbeats,
			})
		}
	}
	return out
}

func (st *Status) slowAt(dep dependency, address string) bool {
	return slices.ContainsFunc(st.Dependencies, func(d Dependencies) bool { return d.Address == address && dep.slowFor(d) })
}

// waitsForDatabase reports whether the database explains why a writer's records are out of date.
// A writer that did not respond counts as stopped only if another one could be reached.
func (st *Status) waitsForDatabase(address string) bool {
	_, responded := st.alive[address]
	mayBeRunning := responded || len(st.alive) == 0
	return address != "" && mayBeRunning && (st.databaseImpaired() || st.slowAt(theDatabase, address))
}

// clearRunningWriters removes the findings that would call a running writer stopped.
func (st *Status) clearRunningWriters() {
	inUse := map[string]bool{}
	for i := range st.Members {
		m := &st.Members[i]
		run := st.alive[m.Address].Run
		replaced := run != "" && run != m.run
		if m.State != memberSilent || replaced {
			continue
		}
		if explained := st.waitsForDatabase(m.Address); explained || run != "" {
			m.State, m.cutOff, inUse[m.Volume] = memberUnknown, !explained, true
		}
	}
	// A volume that is not listed must be kept, so leaving one out is safe.
	st.Volumes = slices.DeleteFunc(st.Volumes, func(v Volume) bool {
		return v.presumedLeft() && (inUse[v.ID] || st.runsWhileAbsent(v.Address) || st.waitsForDatabase(v.Address))
	})
	maps.DeleteFunc(st.WithoutKafka, func(address string, _ []segment.Shard) bool { return st.waitsForDatabase(address) })
	st.clearLapsedLeases()
}

func (st *Status) clearLapsedLeases() {
	u := st.Untaken
	if u == nil {
		return
	}
	for i := range st.Chains {
		if c := &st.Chains[i]; c.Epoch == u.Epoch && st.waitsForDatabase(c.Address) {
			u.Shards = slices.DeleteFunc(u.Shards, func(s segment.Shard) bool { return s == c.Shard })
		}
	}
	if len(u.Shards) == 0 {
		st.Untaken = nil
	}
}

// presumedLeft reports whether only a lapsed heartbeat or lease says that the volume's writer has stopped.
func (v Volume) presumedLeft() bool {
	knownToHaveLeft := v.Replaced || !v.Stopped.IsZero()
	return v.Verdict != volumes.InUse && !knownToHaveLeft
}
