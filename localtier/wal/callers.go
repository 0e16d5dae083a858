package wal

import (
	"cmp"
	"math"
	"sync/atomic"
	"time"
)

const (
	// Fewer than leastCallers rarely have to take turns.
	leastCallers = 4
	// With more than manyCallers, and callersPerLog for each log, the groups are large without a wait.
	manyCallers, callersPerLog = 32, 6

	// A wait that has not paid costs missCost of the credit, and one that has earns 1.
	fullCredit = 12
	missCost   = 2
	// Without credit, no round waits for a pause, in multiples of the latency. It grows with each failed trial.
	shortestPause, longestPause = 16, 1024
	// everyone is what a trial waits for, so that it takes all of its time.
	everyone = math.MaxInt64
)

// callers lets a round wait for callers that append in a closed loop, across all logs of its Rounds.
//
// Without the wait they form several groups that take turns. Each group has its own syncs and its own
// copy (see Copier), and waits for those of the others. If they come back together, one round serves all.
//
// A trial counts the callers, and the following rounds wait for that many. Callers that do not come back
// in time, as under an open load, use up the credit and pause the waits.
type callers struct {
	origin time.Time

	// A caller is queued until its frame is taken for a write, and present until it calls Log.Release.
	queued, present atomic.Int64
	peak            atomic.Int64  // of present, since the last round began
	awaited         atomic.Int64  // the queued callers that end the current wait, or 0
	arrived         chan struct{} // capacity 1

	// One round at a time is timed, until as many callers as it found present have been released.
	released, timedUntil atomic.Int64
	timedFrom            atomic.Int64 // since origin, or 0
	latency              atomic.Int64 // a moving average of those times

	// The fields below are guarded by Rounds.mu.
	peaks       [2]int64 // of the last rounds
	lastRound   time.Time
	credit      int
	pause       int64 // the last one, in multiples of the latency
	pausedUntil time.Time
}

// add counts a caller whose frame is queued.
func (c *callers) add() {
	if present := c.present.Add(1); present > c.peak.Load() {
		c.peak.Store(present) // a lost update only shortens a wait
	}
	if c.queued.Add(1) != c.awaited.Load() {
		return
	}
	select {
	case c.arrived <- struct{}{}:
	default:
	}
}

func (c *callers) release() {
	c.present.Add(-1)
	if c.released.Add(1) < c.timedUntil.Load() {
		return
	}
	if began := c.timedFrom.Swap(0); began != 0 {
		took := int64(min(time.Since(c.origin)-time.Duration(began), roundPatience))
		average := cmp.Or(c.latency.Load(), took)
		c.latency.Store(average + (took-average)/8)
	}
}

// patience is how long a round waits at most: for the round before it, and as long again for its callers.
func (c *callers) patience() time.Duration {
	return 2 * time.Duration(c.latency.Load())
}

// fillsGroups reports whether so many callers keep each of the logs busy.
func fillsGroups(callers int64, logs int) bool {
	return callers > int64(manyCallers+callersPerLog*logs)
}

// expect returns how many queued callers the next round waits for, or 0.
func (c *callers) expect(now time.Time, logs int) int64 {
	// The lower peak leaves out a caller that came only once.
	expected := min(c.peaks[0], c.peaks[1])
	couldGain := leastCallers <= expected && !fillsGroups(expected, logs)
	wasIdle := now.Sub(c.lastRound) > 4*c.patience()
	switch {
	case !couldGain, wasIdle, now.Before(c.pausedUntil):
		return 0
	case c.credit == 0:
		return everyone
	}
	return expected
}

// await returns once so many callers are queued, or its time is up. One goroutine calls it at a time.
func (c *callers) await(expected int64) {
	c.awaited.Store(expected)
	defer c.awaited.Store(0)
	timer := time.NewTimer(c.patience())
	defer timer.Stop()
	for c.queued.Load() < expected {
		select {
		case <-c.arrived: // possibly from an earlier wait
		case <-timer.C:
			return
		}
	}
}

// learn judges a wait. It has paid if the callers came, and hardly any others were present meanwhile.
func (c *callers) learn(expected int64, now time.Time) {
	queued := c.queued.Load()
	switch {
	case expected == everyone: // in a closed loop, they are all queued now
		c.credit, c.peaks[0] = missCost, queued
		return
	case queued >= expected && c.peak.Load() <= queued+queued/8:
		c.credit = min(c.credit+1, fullCredit)
	default:
		c.credit = max(c.credit-missCost, 0)
	}
	switch c.credit {
	case fullCredit:
		c.pause = 0
	case 0:
		c.pause = min(max(4*c.pause, shortestPause), longestPause)
		c.pausedUntil = now.Add(time.Duration(c.pause * c.latency.Load()))
	}
}

// beginRound is called just before a round takes its groups.
func (c *callers) beginRound(now time.Time) {
	present := c.present.Load()
	c.peaks[0], c.peaks[1] = c.peak.Swap(0), c.peaks[0]
	c.lastRound = now
	if present > 0 && c.timedFrom.Load() == 0 {
		c.timedUntil.Store(c.released.Load() + present)
		c.timedFrom.Store(int64(now.Sub(c.origin)))
	}
}

// Release ends an append with AppendOptions.Awaited, when its caller has the result.
func (l *Log) Release() {
	if l.cfg.Rounds != nil {
		l.cfg.Rounds.callers.release()
	}
}
