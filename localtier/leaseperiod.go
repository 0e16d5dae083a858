package localtier

import (
	"sync/atomic"
	"time"
)

// leasePeriod is this process's view of its lease. It is on the careful side: counted
// from before the call that renewed it, and over as soon as the monotonic clock or
// the wall clock says so (a suspended machine stops the first, an operator turns
// back the second).
type leasePeriod struct {
	Life time.Duration
	Now  func() time.Time

	renewed atomic.Pointer[time.Time] // nil: never; every append looks at it twice
}

// Extend only ever moves the end forward.
func (l *leasePeriod) Extend(asked time.Time) {
	for {
		have := l.renewed.Load()
		alreadyLater := have != nil && !asked.After(*have)
		if alreadyLater || l.renewed.CompareAndSwap(have, &asked) {
			return
		}
	}
}

// End returns when the lease expires.
func (l *leasePeriod) End() time.Time {
	if renewed := l.renewed.Load(); renewed != nil {
		return renewed.Add(l.Life)
	}
	return time.Time{}.Add(l.Life)
}

// Good reports whether the lease is valid now.
func (l *leasePeriod) Good() bool { return l.GoodAt(l.Now()) }

// GoodAt reports whether the lease is valid at a time.
func (l *leasePeriod) GoodAt(now time.Time) bool {
	end := l.End()
	return now.Before(end) && now.Round(0).Before(end.Round(0))
}

// Restart counts the lease from a time, even if that moves its end back.
func (l *leasePeriod) Restart(from time.Time) { l.renewed.Store(&from) }

// Expire ends the lease at once.
func (l *leasePeriod) Expire() { l.renewed.Store(nil) }
