package limittest

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/base/latency"
)

// Limit is a row of docs/reference/time-limits.md.
type Limit struct {
	Usual time.Duration
	// Trips and Requests are the factors of R and B. A factor of zero omits the cases with that delay.
	Trips, Requests int
	// Margin is the least distance from the limit, for a step that polls. It is at least a tenth of the limit.
	Margin time.Duration
}

// Case is one side of a limit.
type Case struct {
	// Delays is what the process should have measured.
	Delays latency.Delays
	// Takes is how long the step should take.
	Takes time.Duration

	stalledUntil atomic.Pointer[time.Time]
}

// Each runs a step just within and just beyond the limit, with fast and with slow dependencies.
// The step must run in virtual time, and report whether it was given the time that it took.
func (l Limit) Each(t *testing.T, step func(*testing.T, *Case) (inTime bool)) {
	t.Helper()
	delays := []latency.Delays{{}}
	if l.Trips > 0 {
		delays = append(delays, latency.Delays{Catalog: time.Second})
	}
	if l.Requests > 0 {
		delays = append(delays, latency.Delays{Bucket: 2 * time.Second})
	}
	for _, d := range delays {
		limit := l.Usual + time.Duration(l.Trips)*d.Catalog + time.Duration(l.Requests)*d.Bucket
		margin := max(l.Margin, limit/10)
		for _, takes := range []time.Duration{limit - margin, limit + margin} {
			if inTime := step(t, &Case{Delays: d, Takes: takes}); inTime != (takes < limit) {
				t.Errorf("with the delays %+v, the limit should be %v, but a step of %v was in time: %t", d, limit, takes, inTime)
			}
		}
	}
}

// Check is Each with a synctest bubble for each case.
func (l Limit) Check(t *testing.T, step func(*testing.T, *Case) (inTime bool)) {
	t.Helper()
	l.Each(t, func(t *testing.T, c *Case) (inTime bool) {
		synctest.Test(t, func(t *testing.T) { inTime = step(t, c) })
		return inTime
	})
}
