package broker

import (
	"sync"
	"time"

	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/memlimit"
)

const (
	// The window is measured in round trips of the disk or the mirror, and divided into windowUnits.
	minTrips, firstTrips, maxTrips = 0.25, 0.5, 3
	minRoundTrip                   = 700 * time.Microsecond
	windowUnits                    = 1 << 16

	// A quiet caller's append is late if it takes lateFactor times as long as usual.
	lateFactor = 3
	// The window settles where about one in 350 of those appends is late. Without any, it doubles every regrowTime.
	lateShrink, timelyGrowth = 0.7, 1.001
	regrowTime               = 30 * time.Second

	// maxRest limits the pause after a request that exceeds the window, as a multiple of its duration.
	maxRest = 8
	// An append that takes stuckTrips waits for something else, such as the bucket. It frees its units, and widens the window.
	stuckTrips, stuckGrowth = 24, 1.05
)

// appendWindow limits the work that heavy callers have in flight. What they can do without delaying a quiet
// caller depends on the cores, the disks and the database, so the quiet callers' latency adjusts the limit.
// It is safe for concurrent use.
type appendWindow struct {
	inFlight *memlimit.Pool

	mu      sync.Mutex
	trips   float64
	claimed time.Time // when a heavy caller last used the window
}

func newAppendWindow() *appendWindow {
	return &appendWindow{inFlight: memlimit.NewSlots(windowUnits, access.Mirror), trips: firstTrips}
}

// windowClaim is one request's part of the window.
type windowClaim struct {
	units int64
	lease time.Duration // the longest time for which they are held
	rest  float64       // they are held for so many times the request's duration after it
}

func (w *appendWindow) claim(now time.Time, work, roundTrip time.Duration) windowClaim {
	w.mu.Lock()
	defer w.mu.Unlock()
	if idle := now.Sub(w.claimed); idle < activeFor {
		w.trips = min(w.trips*(1+idle.Seconds()/regrowTime.Seconds()), maxTrips)
	} else {
		w.trips = firstTrips
	}
	w.claimed = now
	roundTrip = max(roundTrip, minRoundTrip)
	part := work.Seconds() / (w.trips * roundTrip.Seconds())
	return windowClaim{
		units: max(1, int64(min(part, 1)*windowUnits)),
		lease: stuckTrips * max(roundTrip, work),
		rest:  min(max(part-1, 0), maxRest),
	}
}

// hold follows the acquisition of a claim's units. Call done once the request is acknowledged.
func (w *appendWindow) hold(by *access.Account, c windowClaim) (done func()) {
	began := time.Now()
	release := func() { w.inFlight.Release(by, c.units) }
	timer := time.AfterFunc(c.lease, release)
	return func() {
		if stuck := !timer.Stop(); stuck {
			w.widen(stuckGrowth)
			return
		}
		if c.rest == 0 {
			release()
			return
		}
		timer.Reset(time.Duration(c.rest * float64(time.Since(began))))
	}
}

func (w *appendWindow) widen(factor float64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.trips = min(w.trips*factor, maxTrips)
}

// usualLatency is a moving average of a caller's appends. It is guarded by appendWindow.mu.
type usualLatency time.Duration

// observe adjusts the window after an append of a quiet caller.
func (w *appendWindow) observe(usual *usualLatency, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := time.Duration(*usual)
	if before == 0 {
		before = took
	}
	weight := time.Duration(16)
	besideHeavy := time.Since(w.claimed) < time.Second
	if besideHeavy && took > before/2 {
		weight = 4096 // they may have caused the change
	}
	*usual = usualLatency(before + (min(took, 2*before)-before)/weight)
	if took > lateFactor*max(before, minRoundTrip) {
		w.trips = max(w.trips*lateShrink, minTrips)
		return
	}
	w.trips = min(w.trips*timelyGrowth, maxTrips)
}
