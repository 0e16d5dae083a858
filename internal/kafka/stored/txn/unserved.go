package txn

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// A lane without a writer is in an outage, and its transactions wait for as long as that lasts. But a writer
// that runs without a Kafka listener will never end them, and they hold up native readers and cleaning.

// UnservedGrace is how long such a writer must run before the lane's overdue transactions are aborted.
const UnservedGrace = time.Hour

// unserved is a term of a lane's shard for which no Kafka listener is announced.
type unserved struct {
	Epoch segment.Epoch `json:"epoch"`
	Term  segment.Term  `json:"term"`
	// LeaseEnd measures how long the writer runs, because it advances only then.
	LeaseEnd time.Time `json:"lease_end"`
}

func (s unserved) sameTerm(other unserved) bool {
	return s.Epoch == other.Epoch && s.Term == other.Term
}

// awaitsCoordinator reports whether the lane has overdue transactions that nobody attends to.
func (h *Head) awaitsCoordinator(now time.Time) bool {
	return now.Sub(h.Attended) >= minOutage && h.overdue(now) != nil
}

// readUnserved returns the lanes whose writer has no listener. It makes no query unless a lane awaits a coordinator.
func readUnserved(ctx context.Context, cat catalog.Catalog, heads *Heads) (found [Lanes]unserved, _ error) {
	if !slices.ContainsFunc(heads.Lanes[:], func(h Head) bool { return h.awaitsCoordinator(heads.Now) }) {
		return found, nil
	}
	rows, err := cat.Chains(ctx)
	if err != nil {
		return found, err
	}
	announced, err := topic.ReadAnnouncements(ctx, cat)
	if err != nil {
		return found, err
	}
	var newest segment.Epoch
	for i := range rows {
		newest = max(newest, rows[i].Epoch)
	}
	rows = slices.DeleteFunc(rows, func(row catalog.ChainRow) bool { return row.Epoch != newest })
	for i := range rows {
		row := &rows[i]
		_, listens := announced.Listener(row.Chain, row.Term)
		if listens || !heads.Now.Before(row.LeaseEnd) {
			continue
		}
		for l := int(row.Shard); l < Lanes; l += len(rows) {
			found[l] = unserved{row.Epoch, row.Term, row.LeaseEnd}
		}
	}
	return found, nil
}

// beginsGrace reports whether the head must record what readUnserved has found.
func (h *Head) beginsGrace(now time.Time, found unserved) bool {
	return found.Term != 0 && !found.sameTerm(h.Unserved) && h.awaitsCoordinator(now)
}

// abandoned returns the transactions that a process other than the coordinator may abort, and why.
func (h *Head) abandoned(now time.Time, found unserved) ([]Running, Cause) {
	if h.Attended.IsZero() { // release 0.4.0 extends no deadline
		return h.overdue(now), TimedOut
	}
	graceOver := found.sameTerm(h.Unserved) && found.LeaseEnd.Sub(h.Unserved.LeaseEnd) >= UnservedGrace
	databaseWasDown := now.Sub(h.SessionSince) < UnservedGrace // so the writer could not announce a listener
	if !graceOver || databaseWasDown {
		return nil, NoCoordinator
	}
	return h.overdue(now), NoCoordinator
}
