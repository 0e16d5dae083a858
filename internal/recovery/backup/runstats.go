package backup

import (
	"sync"
	"time"
)

// RunStats describes the work of a Runner.
type RunStats struct {
	// Newest is zero until a snapshot is known. It can be that of an earlier process.
	Newest Summary
	// Intact is the newest that was not found to be incomplete.
	Intact                     Summary
	Succeeded, Failed          int64 // rounds
	CopiedObjects, CopiedBytes int64
	// LastPrune is when a prune last finished or, if none has, when the oldest snapshot began. Only Every sets it.
	LastPrune time.Time
}

type runStats struct {
	mu sync.Mutex
	RunStats
}

// Stats is safe for concurrent use.
func (r *Runner) Stats() RunStats {
	r.stats.mu.Lock()
	defer r.stats.mu.Unlock()
	return r.stats.RunStats
}

func (s *runStats) countRound(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.Failed++
		return
	}
	s.Succeeded++
}

func (s *runStats) countCopy(transferredBytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.CopiedObjects++
	s.CopiedBytes += transferredBytes
}

func (s *runStats) setNewest(newest Summary) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Newest = newest
	if newest.Incomplete == "" {
		s.Intact = newest
	}
}

func (s *runStats) setLastPrune(finished time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.LastPrune = finished
}
