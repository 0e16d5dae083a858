package mirroring

import (
	"math"
	"slices"
	"time"
)

const (
	// largeBytes is the size from which a commit's duration says something about the database's throughput.
	largeBytes = 32 << 10
	// slowCommit is how much longer than a small commit a large one may take without causing a limit.
	slowCommit = 20 * time.Millisecond
	// sustainedShare leaves the rest of the database's time to other writers and to the catalog's own commits.
	sustainedShare = 0.75
	// A limit doubles every doublingTime without a slow commit, so that a database that has recovered is used again.
	doublingTime = 5 * time.Second
)

// throughput measures how many bytes per second the database commits. A commit ends when the synchronous
// standby has its WAL, so the result covers the network, both disks and the load of other writers.
type throughput struct {
	roundTrip time.Duration // of a small commit
	// recent has the rates of the last large commits. A slow commit that disagrees with them was a stall.
	recent  [3]float64
	samples int
	limit   float64 // zero until commits have been slow
	slowAt  time.Time
	// distance is the least that was reported since large commits began. They delay all other commits, so
	// a later report may be their own effect.
	distance time.Duration
	largeAt  time.Time
}

// observe records a commit, even a failed one. distance is how long other requests have recently taken.
func (t *throughput) observe(now time.Time, bytes int64, took, distance time.Duration) {
	if bytes < largeBytes {
		// Small commits also wait for new connections and behind other writers, so an increase counts slowly.
		t.roundTrip = min(took, t.roundTrip+(took-t.roundTrip)/16)
		return
	}
	t.roundTrip = min(t.roundTrip, took)
	if now.Add(-took).Sub(t.largeAt) > doublingTime {
		t.distance = distance
	}
	t.distance, t.largeAt = min(t.distance, distance), now
	transfer := took - max(t.roundTrip, t.distance)
	rate := float64(bytes) / max(transfer, took/4, time.Microsecond).Seconds()
	t.recent[t.samples%len(t.recent)] = rate
	t.samples++
	confirmed := t.samples >= len(t.recent) && 2*rate >= t.best()
	switch {
	case transfer > slowCommit && confirmed:
		t.limit, t.slowAt = sustainedShare*t.best(), now
	case sustainedShare*rate > t.sustained(now):
		t.limit, t.slowAt = sustainedShare*rate, now
	}
}

// best returns the highest recent rate, or 0.
func (t *throughput) best() float64 { return slices.Max(t.recent[:]) }

// sustained returns the bytes per second that may be sent. It is infinite while the database keeps up.
func (t *throughput) sustained(now time.Time) float64 {
	if t.limit == 0 {
		return math.Inf(1)
	}
	return t.limit * math.Exp2(now.Sub(t.slowAt).Seconds()/doublingTime.Seconds())
}
