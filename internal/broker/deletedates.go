package broker

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/internal/streams/erasure"
)

// addDates takes a delete's date and state from its receipt, or else from the schedule.
func (l *deleteListing) addDates(ctx context.Context, cat catalog.Catalog) error {
	schedule, err := health.ReadSchedule(ctx, cat)
	if err != nil {
		return err
	}
	l.page.Time = schedule.Now
	var receipts []erasure.Receipt
	if slices.ContainsFunc(l.page.Deletes, func(d ListedDelete) bool { return d.Purge }) {
		if receipts, err = erasure.Receipts(ctx, cat); err != nil {
			return err
		}
	}
	readBacklog := sync.OnceValues(func() (health.Backlog, error) { return schedule.ReadBacklog(ctx, cat) })
	for i := range l.page.Deletes {
		d := &l.page.Deletes[i]
		if own := l.receiptsOf(d, receipts); len(own) > 0 {
			d.followReceipts(own, schedule.Now)
			continue
		}
		if err := d.followSchedule(schedule, readBacklog); err != nil {
			return err
		}
	}
	return nil
}

// receiptsOf returns the receipt of a purge or an erasure. An erasure's event has the ID, and other receipts
// link their events. An interrupted request has no link, so it can have several candidates. all is sorted, newest first.
func (l *deleteListing) receiptsOf(d *ListedDelete, all []erasure.Receipt) (candidates []*erasure.Receipt) {
	if !d.Purge {
		return nil
	}
	streams, named := d.streams(l.topics)
	selection := streams.selection()
	var same *erasure.Receipt
	var linked []*erasure.Receipt
	for i := range all {
		r := &all[i]
		if r.ID == d.Receipt {
			return []*erasure.Receipt{r}
		}
		if d.Kind == eventErase || r.Kind != d.receiptKind() || r.RequestedBy != d.By {
			continue
		}
		if slices.Contains(r.Events, d.Time.UnixNano()) {
			linked = append(linked, r)
		}
		distance := r.Requested.Sub(d.Time).Abs()
		if distance <= sameRequestTime {
			candidates = append(candidates, r)
		}
		// A long or a repeated request has a much earlier receipt, which cannot have completed before it.
		wasPending := r.Requested.Before(d.Time) && (r.State == erasure.Pending || r.Completed.After(d.Time))
		justAfter := !r.Requested.Before(d.Time) && distance <= sameRequestTime
		nearer := same == nil || distance < same.Requested.Sub(d.Time).Abs()
		if named && r.Selection == selection && (wasPending || justAfter) && nearer {
			same = r
		}
	}
	if len(linked) == 1 {
		return linked
	}
	if same != nil {
		return []*erasure.Receipt{same}
	}
	if named && d.Kind != eventDeletePrefix { // only a limited token's receipt can select several prefixes
		return nil
	}
	return candidates
}

func (s streamSet) selection() uint64 {
	if s.isPrefix {
		return erasure.SelectionOf("prefix", s.name)
	}
	return erasure.SelectionOf("stream", s.name)
}

// followReceipts gives the latest dates of the candidates, which hold whichever is the delete's own.
func (d *ListedDelete) followReceipts(candidates []*erasure.Receipt, now time.Time) {
	var completed time.Time
	pending, overdue := false, false
	for _, r := range candidates {
		d.LeavesBy, completed = latest(d.LeavesBy, r.Deadline.UTC()), latest(completed, r.Completed.UTC())
		pending, overdue = pending || r.State == erasure.Pending, overdue || r.Overdue(now)
	}
	switch {
	case !pending:
		d.State, d.RemovedAt = DeleteRemoved, completed
	case !now.After(d.LeavesBy):
		d.State = DeleteScheduled
	case overdue:
		d.State = DeleteOverdue
	default:
		d.State = DeleteElapsed
	}
	if len(candidates) > 1 {
		return
	}
	r := candidates[0]
	d.Receipt, d.Reference = r.ID, r.Reference
	if d.Rows == nil {
		d.Rows, d.RowsEstimated = &r.Rows, r.RowsEstimated
	}
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func (d *ListedDelete) followSchedule(schedule health.Schedule, readBacklog func() (health.Backlog, error)) error {
	due := d.Time
	if !d.Purge {
		due = schedule.RewriteDue(d.Time)
	}
	d.State, d.LeavesBy = DeleteScheduled, schedule.LeavesBy(due)
	if !schedule.Now.After(d.LeavesBy) {
		return nil
	}
	backlog, err := readBacklog()
	if err != nil {
		return err
	}
	d.State = DeleteElapsed
	if backlog.Delays(d.Time, due) {
		d.State = DeleteOverdue
	}
	return nil
}
