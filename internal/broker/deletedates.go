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
	if len(l.page.Deletes) == 0 {
		return nil
	}
	oldest := l.page.Deletes[len(l.page.Deletes)-1].Time
	if schedule, err = schedule.WithPastGraces(ctx, cat, oldest); err != nil {
		return err
	}
	var receipts []erasure.Receipt
	isFirstPage := l.q.Before == 0
	if l.sawPurge || !isFirstPage {
		if receipts, err = erasure.Receipts(ctx, cat); err != nil {
			return err
		}
	}
	removedAt := completionsByEvent(receipts)
	readBacklog := sync.OnceValues(func() (health.Backlog, error) { return schedule.ReadBacklog(ctx, cat) })
	for i := range l.page.Deletes {
		d := &l.page.Deletes[i]
		if own := l.receiptsOf(d, receipts); len(own) > 0 {
			d.followReceipts(own, schedule)
			continue
		}
		if err := d.followSchedule(schedule, readBacklog); err != nil {
			return err
		}
		if at, purgedLater := removedAt[d.Time.UnixNano()]; purgedLater && !d.Purge {
			d.State, d.RemovedAt = DeleteRemoved, at
		}
	}
	return nil
}

// completionsByEvent returns when the first receipt that links an event became complete.
func completionsByEvent(receipts []erasure.Receipt) map[int64]time.Time {
	first := map[int64]time.Time{}
	for i := range receipts {
		r := &receipts[i]
		if r.State == erasure.Pending {
			continue
		}
		for _, event := range r.Events {
			if at, ok := first[event]; !ok || r.Completed.Before(at) {
				first[event] = r.Completed.UTC()
			}
		}
	}
	return first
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
// A rebuild or a longer read grace delays the removal, but does not change when a receipt is overdue.
func (d *ListedDelete) followReceipts(candidates []*erasure.Receipt, schedule health.Schedule) {
	var promised, completed time.Time
	now := schedule.Now
	pending, overdue := false, false
	for _, r := range candidates {
		promised, completed = latest(promised, r.Deadline.UTC()), latest(completed, r.Completed.UTC())
		d.LeavesBy = latest(d.LeavesBy, d.expectedBy(r, schedule))
		pending, overdue = pending || r.State == erasure.Pending, overdue || r.Overdue(now)
	}
	if d.LeavesBy.After(promised) {
		d.PromisedBy = promised
	}
	switch {
	case !pending:
		d.State, d.RemovedAt = DeleteRemoved, completed
	case overdue && now.After(promised):
		d.State = DeleteOverdue
	case !now.After(d.LeavesBy):
		d.State = DeleteScheduled
	default:
		d.State = DeleteElapsed
	}
	if len(candidates) > 1 {
		return
	}
	r := candidates[0]
	d.Receipt, d.Reference = r.ID, r.Reference
	// A purge does not count the rows that were deleted before it, so 0 would be misleading.
	if d.Rows == nil && r.Rows > 0 {
		d.Rows, d.RowsEstimated = &r.Rows, r.RowsEstimated
	}
}

// expectedBy is the receipt's deadline, or a later date if the schedule has changed since the request.
func (d *ListedDelete) expectedBy(r *erasure.Receipt, schedule health.Schedule) time.Time {
	if r.State != erasure.Pending {
		return r.Deadline.UTC()
	}
	requested := r.Requested
	if repeated := d.Time.Sub(requested) > sameRequestTime; repeated {
		requested = d.Time
	}
	return latest(r.Deadline.UTC(), schedule.LeavesBy(schedule.Start(requested)))
}

func latest(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func (d *ListedDelete) followSchedule(schedule health.Schedule, readBacklog func() (health.Backlog, error)) (err error) {
	due := schedule.Start(d.Time)
	if !d.Purge {
		if due, err = schedule.RewriteDue(d.Time, readBacklog); err != nil {
			return err
		}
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
