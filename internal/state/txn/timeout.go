package txn

import "time"

// A timeout counts only time in which the transaction could have committed. While one is open, the
// coordinator writes the head regularly. A gap between those writes is an outage, whatever caused it.
const (
	// attendEvery is how often a coordinator writes a lane with open transactions, at least.
	attendEvery = 2 * time.Second
	// minOutage is the shortest gap that counts as an outage without another sign of one.
	minOutage = 5 * time.Second
	// UnattendedGrace is how long an overdue transaction waits for a coordinator. It holds up native
	// readers and cleaning, so it must end even if no Kafka listener ever starts again.
	UnattendedGrace = time.Hour

	// maxOverdue keeps an update within catalog.MaxPage.
	maxOverdue = 200
)

// Attend records that a coordinator can write the lane, and extends the deadlines by the outage
// that this ends, if any. Every update by a coordinator includes it.
func (u *Update) Attend(newCoordinator bool) {
	h := &u.Head
	last := h.Attended
	h.Attended = u.Now
	if len(h.Open) > 0 {
		u.Confirm()
	}
	if last.IsZero() {
		return
	}
	gap := u.Now.Sub(last)
	newSession := h.SessionSince.After(last) && !h.SessionSince.After(u.Now) // the clock may have gone back
	if gap >= minOutage || newSession || newCoordinator {
		for i := range h.Open {
			h.Open[i].Deadline = h.Open[i].Deadline.Add(max(gap, 0))
		}
	}
}

// NeedsCoordinator reports whether the coordinator must write the lane even without a request.
func (h *Head) NeedsCoordinator(now time.Time) bool {
	if len(h.Open) == 0 {
		return false
	}
	return now.Sub(h.Attended).Abs() >= attendEvery || h.Overdue(now) != nil
}

// Overdue returns the first transactions whose deadline has passed. Call Attend before aborting them.
func (h *Head) Overdue(now time.Time) (late []Running) {
	for _, r := range h.Open {
		if now.After(r.Deadline) && len(late) < maxOverdue {
			late = append(late, r)
		}
	}
	return late
}

// abandoned returns the transactions that a process other than the coordinator may abort, and why.
func (h *Head) abandoned(now time.Time) ([]Running, Cause) {
	if h.Attended.IsZero() { // release 0.4.0 extends no deadline
		return h.Overdue(now), TimedOut
	}
	graceBegan := now.Add(-UnattendedGrace)
	if h.SessionSince.After(graceBegan) { // the database may have been down until then
		return nil, NoCoordinator
	}
	return h.Overdue(graceBegan), NoCoordinator
}
