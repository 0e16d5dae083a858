package sim

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

const (
	// ruleEarlyMove: no shard is released or claimed during the wait that a scenario requires.
	ruleEarlyMove Rule = "early-move"
	// ruleNoMove: a shard does move once that wait is over.
	ruleNoMove Rule = "no-move"
	// ruleStaleOwner: an owner that was replaced while frozen serves no read when it thaws.
	ruleStaleOwner Rule = "stale-owner"
)

// newcomer is the writer that a scenario adds to its run.
const newcomer = "w2"

// scenario tunes a run for an incident that states when a shard must move. Takers are not
// delayed, so the waits in docs/guides/writers.md apply.
func scenario(i incident, writers int, shards uint32) func(*Config) {
	return func(cfg *Config) {
		i.tune(cfg)
		cfg.Writers, cfg.Shards, cfg.takerDelay = writers, shards, 0
		cfg.extraStreams = len(streamNames) // local rows stay unpublished
		cfg.Steps = 20000                   // the run must last until its final check
	}
}

// expectMove requires the owner to keep its shards for wait, and to lose one within slack after that.
func (s *Sim) expectMove(owner *process, wait, slack time.Duration) {
	s.check.pinnedUntil = time.Now().Add(wait)
	s.end = s.check.pinnedUntil.Add(slack + 5*time.Second)
	s.in(wait+slack, func() {
		for chain := range s.check.rows {
			if s.check.rows[chain].Address != owner.name {
				return
			}
		}
		s.check.violated(ruleNoMove, "%s still owns every shard %s after the wait ended", owner.name, slack)
	})
}

// killWithoutRestart ends a process and leaves any restart to the scenario.
func (s *Sim) killWithoutRestart(p *process) {
	s.kill(p, "a scenario")
	delete(s.processes, p.name)
}

// killWithLocalRows ends the owner, whose shard must then wait for the rest of its lease.
func (s *Sim) killWithLocalRows(owner *process) {
	s.killWithoutRestart(owner)
	s.expectMove(owner, s.check.rows[segment.Chain{Epoch: 1}].LeaseEnd.Sub(s.databaseNow()), 5*time.Second)
}

// addMachine gives the newcomer an empty disk.
func (s *Sim) addMachine() *machine {
	m := &machine{name: newcomer, disk: powercut.New()}
	m.disk.Quiet()
	s.machines[m.name] = m
	return m
}

// copyDisk returns a snapshot of a running machine's disk, for the machine with this name.
func (s *Sim) copyDisk(m *machine, name string) *powercut.FS {
	disk, files := powercut.New(), m.disk.Dump()
	disk.Quiet()
	for _, from := range sortedKeys(files) {
		to := strings.Replace(from, m.name, name, 1)
		if err := errors.Join(disk.MkdirAll(filepath.Dir(to)), disk.WriteFile(to, files[from])); err != nil {
			s.check.violated(ruleStart, "clone %s: %v", from, err)
		}
	}
	return disk
}

// clonedDisk starts a writer on a snapshot of the owner's disk. The owner then acknowledges
// local rows that the snapshot lacks, and dies.
func clonedDisk(s *Sim, owner *process) {
	s.localFrom, s.check.pinnedUntil = time.Now(), s.end
	s.in(2*time.Second, func() {
		clone := s.addMachine()
		clone.disk = s.copyDisk(owner.machine, clone.name)
		s.begin(clone.name)
	})
	s.in(s.between(5*time.Second, 8*time.Second), func() { s.killWithLocalRows(owner) })
}

// flappingMember has a writer crash shortly after each start, and finally stay up.
func flappingMember(s *Sim, owner *process) {
	m := s.addMachine()
	start := func() {
		m.disk = m.disk.Cut(0)
		s.begin(m.name)
	}
	var at time.Duration
	for range 6 {
		s.in(at, start)
		at += s.between(1500*time.Millisecond, 1900*time.Millisecond)
		s.in(at, func() { s.killWithoutRestart(s.processes[m.name]) })
		at += s.between(100*time.Millisecond, time.Second)
	}
	s.in(at, start)
	s.expectMove(owner, at, 10*time.Second)
}

// catalogClockStep makes a dead owner's lease appear to have ended long ago.
func catalogClockStep(s *Sim, owner *process) {
	s.localFrom = time.Now()
	s.in(5*time.Second, func() { s.killWithLocalRows(owner) })
	s.in(s.between(7*time.Second, 20*time.Second), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.stepped += time.Hour
	})
}

// bucketOutage kills the owner during an outage. It gets 20 s to return after the bucket does.
func bucketOutage(s *Sim, owner *process) {
	outage := s.between(12*time.Second, 18*time.Second)
	s.mem.away = time.Now().Add(outage)
	s.in(time.Second, func() { s.killWithoutRestart(owner) })
	s.expectMove(owner, outage+20*time.Second, 10*time.Second)
}

// thawRead is the context key that marks the read of thawedOwner.
type thawRead struct{}

// thawedOwner freezes the owner until it has been replaced, but for less than its lease. A read
// is the first thing it handles afterwards.
func thawedOwner(s *Sim, owner *process) {
	owner.stalledUntil = time.Now().Add(s.between(15*time.Second, 19*time.Second))
	s.expectMove(owner, 9*time.Second, 6*time.Second)
	s.at(owner.stalledUntil, func() {
		s.running.Go(func() {
			ctx := context.WithValue(owner.ctx, thawRead{}, true)
			if _, next, err := owner.writer.Load().Local(ctx, streamNames[0]); !errors.Is(err, localtier.ErrNotOwner) {
				s.check.violated(ruleStaleOwner, "%s was replaced, but a read returned next seq %d and error %v", owner.name, next, err)
			}
		})
	})
}

// reshardWithFrozenOwner freezes the owner as a reshard with the default drain begins. In even
// seeds it holds local rows, and must be waited for. In odd seeds it gets the first when it thaws.
func reshardWithFrozenOwner(s *Sim, owner *process) {
	s.cfg.extraDrain = 20 * time.Second
	begin := time.Now().Add(5 * time.Second)
	thaw := begin.Add(s.between(11*time.Second, 18*time.Second))
	if s.localFrom = thaw; s.cfg.Seed%2 == 0 {
		s.localFrom = time.Now()
	}
	s.at(begin, func() {
		s.operatorReshard()
		s.mu.Lock()
		defer s.mu.Unlock()
		owner.stalledUntil = thaw
	})
}
