package wal

import (
	"runtime"
	"slices"
	"sync"
	"time"
)

const (
	// roundBytes is the largest group whose sync costs more than its bytes.
	roundBytes = 128 << 10
	// roundLogs bounds the logs of one round.
	roundLogs = 128
	// roundPatience keeps a sync that hangs from stopping the logs outside its round.
	roundPatience = 20 * time.Millisecond

	// Above slowDisk, the rounds at once grow with the disk's latency, so that a log does not wait longer for one.
	slowDisk = 2 * time.Millisecond
	// fileTime is about what each file adds to a round. It is work, which more rounds would not shorten.
	fileTime = 30 * time.Microsecond
	// maxLanes bounds the queues that a writer takes from the kernel.
	maxLanes = 32
	// With crowdedLogs in rounds or waiting, or with many callers, the CPU time limits the rate.
	// Fewer rounds at once then put more frames into each sync.
	crowdedLogs = 24
)

// Rounds commits the small groups of several logs on one disk together. It is safe for concurrent use.
//
// One committer leads a round. It writes the groups of all logs that wait, and syncs their files in
// parallel. Logs that get work meanwhile form the next round, and their groups grow. Every file still
// has its own fdatasync, and its own result.
type Rounds struct {
	lanes   int // on a fast disk
	callers callers

	mu        sync.Mutex
	latency   time.Duration // a moving average
	running   int
	busy      int  // logs in the running rounds
	active    int  // logs in rounds or waiting, when the last round ended
	gathering bool // a leader waits for callers, so no other round starts
	idle      []*lane
	waiting   []*Log // oldest first
}

// NewRounds returns Rounds that run so many rounds at once, and more on a slow disk.
func NewRounds(lanes int) *Rounds {
	return &Rounds{lanes: max(lanes, 1), callers: callers{origin: time.Now(), arrived: make(chan struct{}, 1)}}
}

// role is what a committer that has waited for a round does next. The zero value is commitsAlone.
type role struct {
	committed bool  // a round has committed its group, or failed it
	leads     *lane // it runs the next round there
}

var commitsAlone, wasCommitted = role{}, role{committed: true}

// commit reports whether a round has taken the log's queue. Until it returns, the round's leader may
// act as the log's committer.
func (rs *Rounds) commit(l *Log) bool {
	l.cfg.Yield()
	next := rs.join(l)
	if next.leads != nil {
		l.cfg.Yield()
		rs.lead(l, next.leads)
		next = <-l.role
	}
	return next.committed
}

// join waits until the log has a role.
func (rs *Rounds) join(l *Log) role {
	rs.mu.Lock()
	if ln := rs.takeLane(); ln != nil {
		rs.mu.Unlock()
		return role{leads: ln}
	}
	rs.waiting = append(rs.waiting, l)
	rs.mu.Unlock()

	patience := time.NewTimer(roundPatience)
	defer patience.Stop()
	for {
		select {
		case next := <-l.role:
			return next
		case <-patience.C:
		}
		if !rs.isGathering() {
			break
		}
		patience.Reset(roundPatience)
	}
	l.cfg.Yield()
	if rs.leave(l) {
		return commitsAlone
	}
	return <-l.role
}

func (rs *Rounds) isGathering() bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.gathering
}

// leave reports whether the log was still waiting.
func (rs *Rounds) leave(l *Log) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	i := slices.Index(rs.waiting, l)
	if i < 0 {
		return false
	}
	rs.waiting = slices.Delete(rs.waiting, i, i+1)
	return true
}

// lead runs one round, and passes the lane on.
func (rs *Rounds) lead(leader *Log, ln *lane) {
	waits, wasShared := ln.expected > 0, len(ln.logs) > 1
	if waits {
		rs.callers.await(ln.expected)
	}
	if waits || wasShared {
		runtime.Gosched() // requests that have already arrived can join
	}
	rs.mu.Lock()
	now := time.Now()
	if waits {
		rs.gathering = false
		rs.callers.learn(ln.expected, now)
	}
	rs.callers.beginRound(now)
	n := min(len(rs.waiting), roundLogs-1)
	ln.logs = append(append(ln.logs[:0], leader), rs.waiting[:n]...)
	rs.waiting = slices.Delete(rs.waiting, 0, n)
	rs.busy += len(ln.logs)
	rs.mu.Unlock()

	took := ln.run()
	clear(ln.logs)
	clear(ln.flights)
	rs.pass(ln, took-time.Duration(len(ln.flights))*fileTime)
}

// pass ends a round whose syncs had this latency. Its lane goes to the log that has waited longest.
func (rs *Rounds) pass(ln *lane, latency time.Duration) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.latency += (min(max(latency, 0), roundPatience) - rs.latency) / 32
	rs.active = rs.busy + len(rs.waiting)
	rs.running, rs.busy = rs.running-1, rs.busy-len(ln.logs)
	rs.idle = append(rs.idle, ln)
	if len(rs.waiting) == 0 {
		return
	}
	if next := rs.takeLane(); next != nil {
		rs.waiting[0].role <- role{leads: next}
		rs.waiting = slices.Delete(rs.waiting, 0, 1)
	}
}

// takeLane returns nil if enough rounds are running. The caller holds mu.
func (rs *Rounds) takeLane() *lane {
	lanes := rs.lanes
	if rs.active >= crowdedLogs || fillsGroups(rs.callers.present.Load(), rs.active) {
		lanes = max(lanes/4, 1)
	}
	limit := int(time.Duration(lanes) * max(rs.latency, slowDisk) / slowDisk)
	if rs.gathering || rs.running >= min(limit, maxLanes) {
		return nil
	}
	rs.running++
	ln := rs.idleLane()
	ln.expected = rs.callers.expect(time.Now(), rs.active)
	rs.gathering = ln.expected > 0
	return ln
}

func (rs *Rounds) idleLane() *lane {
	last := len(rs.idle) - 1
	if last < 0 {
		return new(lane)
	}
	ln := rs.idle[last]
	rs.idle = rs.idle[:last]
	return ln
}
