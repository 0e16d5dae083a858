package latency

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

const (
	fast = 5 * time.Millisecond
	slow = 2 * time.Second
)

// calls describes a series of equal calls, with a pause of a second after each.
type calls struct {
	count, sizeBytes int
	take             time.Duration
	fail             bool
}

func (c calls) run(m *Meter) {
	for range c.count {
		c.once(m)
		time.Sleep(time.Second)
	}
}

func (c calls) once(m *Meter) {
	call := m.Begin(c.sizeBytes)
	time.Sleep(c.take)
	call.End(!c.fail)
}

func wantRecent(t *testing.T, m *Meter, want time.Duration) {
	t.Helper()
	if got := m.Recent(); got != want {
		t.Errorf("the latency is %v, want %v", got, want)
	}
}

func TestRecentAfterFastCalls(t *testing.T) {
	for name, c := range map[string]struct {
		then []calls
		want time.Duration
	}{
		"two outliers":             {[]calls{{count: 2, take: slow}}, fast},
		"three slow calls":         {[]calls{{count: 3, take: slow}}, slow},
		"recovery":                 {[]calls{{count: 40, take: slow}, {count: 3, take: fast}}, fast},
		"timeouts":                 {[]calls{{count: 3, take: slow, fail: true}}, slow},
		"refusals are no recovery": {[]calls{{count: 5, take: slow}, {count: 5, take: fast, fail: true}}, slow},
		"large transfers":          {[]calls{{count: 5, take: slow, sizeBytes: 8 << 20}}, fast},
		"time to send the body":    {[]calls{{count: 5, take: slow, sizeBytes: freeBytes + transferRate/2}}, slow - time.Second/2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var m Meter
				calls{count: 5, take: fast}.run(&m)
				for _, series := range c.then {
					series.run(&m)
				}
				wantRecent(t, &m, c.want)
			})
		})
	}
}

func TestHungCallCountsBeforeItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		calls{count: 5, take: fast}.run(&m)
		m.Begin(0)
		time.Sleep(hungAfter - 1)
		wantRecent(t, &m, fast)
		time.Sleep(time.Minute + 1)
		wantRecent(t, &m, hungAfter+time.Minute)
		calls{count: 1, take: fast}.run(&m)
		wantRecent(t, &m, fast)
	})
}

func TestQueueingAndCallsInFlightDoNotDistort(t *testing.T) {
	for _, base := range []time.Duration{fast, 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var m Meter
			var running sync.WaitGroup
			for range 20 {
				for place := range time.Duration(10) {
					running.Go(func() { calls{take: base + place*time.Second}.once(&m) })
				}
				time.Sleep(time.Second)
			}
			wantRecent(t, &m, base)
			running.Wait()
		})
	}
}

func TestIdleMeterForgetsAnIncident(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		calls{count: 5, take: slow}.run(&m)
		time.Sleep(staleAfter)
		wantRecent(t, &m, 0)
		calls{count: 1, take: fast}.run(&m)
		wantRecent(t, &m, fast)
	})
}
