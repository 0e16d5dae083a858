package txn

import (
	"cmp"
	"time"
)

// A timeout counts only time in which the transaction could have committed. While one is open, the
// coordinator writes the head regularly. A gap between those writes is an outage, whatever caused it.
// So is a gap between the times at which its shards are known to have served it.
const (
	// attendEvery is how often a coordinator writes a lane with open transactions, at least.
	attendEvery = 2 * time.Second
	// minOutage is the shortest gap that counts as an outage without another sign of one.
	minOutage = 5 * time.Second

	// maxOverdue keeps an update within catalog.MaxPage.
	maxOverdue = 200
)

// Attend records that a coordinator can write the lane, and extends the deadlines by the outage
// that this ends, if any. Every update by a coordinator includes it.
func (u *Update) Attend(newCoordinator bool) {
	h := &u.Head
	last := h.Attended
	h.Attended, h.Unserved = u.Now, unserved{}
	if len(h.Open) > 0 {
		u.Confirm()
	}
	if last.IsZero() { // release 0.4.0 has counted all the time until now
		for i := range h.Open {
			h.Open[i].Counted = u.Now
		}
		return
	}
	gap := u.Now.Sub(last)
	newSession := h.SessionSince.After(last) && !h.SessionSince.After(u.Now) // the clock may have gone back
	outage := u.outageIn(gap)
	if newSession || newCoordinator {
		outage = max(gap, 0)
	} else if outage == 0 {
		return
	}
	for i := range h.Open {
		h.Open[i].skip(outage)
	}
}

// outageIn returns the part of a gap that no timeout counts. A slow catalog makes every gap long. Some
// of each then counts, or an abandoned transaction would hold up its readers until the catalog recovers.
func (u *Update) outageIn(gap time.Duration) time.Duration {
	switch {
	case gap < minOutage:
		return 0
	case gap < minOutage+u.Slack:
		return gap - attendEvery
	}
	return gap
}

func (r *Running) counted() time.Time { return cmp.Or(r.Counted, r.Started) }

// skip takes an outage out of the timeout.
func (r *Running) skip(outage time.Duration) {
	r.Deadline, r.Counted = r.Deadline.Add(outage), r.counted().Add(outage)
}

// CountTime advances each timeout to the last time at which the transaction is known to have been served.
// It returns the first transactions that have timed out. Call it after Attend.
func (u *Update) CountTime(served map[Number]time.Time) (late []Running) {
	for i := range u.Head.Open {
		r := &u.Head.Open[i]
		at := served[r.Number].UTC()
		if at.After(u.Now) {
			at = u.Now
		}
		if gap := at.Sub(r.counted()); gap > 0 {
			r.skip(u.outageIn(gap))
			r.Counted = at
		}
		if r.Counted.After(r.Deadline) && len(late) < maxOverdue {
			late = append(late, *r)
		}
	}
	return late
}

// NeedsCoordinator reports whether the coordinator must write the lane even without a request.
func (h *Head) NeedsCoordinator(now time.Time) bool {
	if len(h.Open) == 0 {
		return false
	}
	return now.Sub(h.Attended).Abs() >= attendEvery || h.overdue(now) != nil
}

// overdue returns the first transactions whose deadline has passed, although an outage may still extend it.
func (h *Head) overdue(now time.Time) (late []Running) {
	for _, r := range h.Open {
		if now.After(r.Deadline) && len(late) < maxOverdue {
			late = append(late, r)
		}
	}
	return late
}
