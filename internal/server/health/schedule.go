package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/streams/erasure"
)

// maxAgeKey exists once an auditor has run with another --gc-max-age than the default.
const maxAgeKey = statetable.Auditors + "gc-max-age"

// maxAge is the --gc-max-age of the auditor that started or worked last. The lowest value among
// auditors applies, so that of any running one gives an upper bound.
type maxAge struct {
	Value    time.Duration `json:"value_ns"`
	Previous time.Duration `json:"previous_ns"`
	Changed  time.Time     `json:"changed_at"`
}

func (m maxAge) current() time.Duration { return cmp.Or(m.Value, auditor.DefaultGCMaxAge) }

// storeMaxAge writes only if the value differs.
func storeMaxAge(ctx context.Context, cat catalog.Catalog, value time.Duration) error {
	return statetable.Update(ctx, cat, maxAgeKey, func(stored *maxAge, _ bool) (bool, error) {
		if stored.current() == value {
			return false, nil
		}
		now, err := cat.Now(ctx)
		*stored = maxAge{Value: value, Previous: stored.current(), Changed: now.UTC()}
		return true, err
	})
}

// Schedule tells by when deleted rows leave the bucket, if an auditor keeps up.
type Schedule struct {
	// Now is the catalog's time.
	Now       time.Time
	readGrace catalog.Margin
	maxAge    maxAge
	// rebuilt is zero unless the catalog comes from a rebuild, which restarts every deadline.
	rebuilt time.Time
	// pastGraces is set by WithPastGraces.
	pastGraces []pastGrace
}

// ReadSchedule reads only the catalog.
func ReadSchedule(ctx context.Context, cat catalog.Catalog) (Schedule, error) {
	settings, err := cat.Settings(ctx)
	if err != nil {
		return Schedule{}, err
	}
	now, err := cat.Now(ctx)
	if err != nil {
		return Schedule{}, err
	}
	s := Schedule{Now: now.UTC(), readGrace: settings.ReadGrace}
	if _, err := statetable.Load(ctx, cat, maxAgeKey, &s.maxAge); err != nil {
		return Schedule{}, fmt.Errorf("read the auditors' --gc-max-age: %w", err)
	}
	generation, err := cat.GetState(ctx, catalog.GenerationKey)
	if errors.Is(err, catalog.ErrNotFound) {
		return s, nil
	}
	if err != nil {
		return Schedule{}, fmt.Errorf("read the time of the last rebuild: %w", err)
	}
	s.rebuilt = generation.Updated // only a rebuild writes it
	return s, nil
}

// Start returns the time from which the deadline of a delete counts.
func (s Schedule) Start(deleted time.Time) time.Time { return laterDeadline(deleted, s.rebuilt) }

func laterDeadline(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// RewriteDue returns when an auditor starts to remove the rows of a delete without a purge, at the
// latest. After a rebuild or a higher --gc-max-age, that depends on when an auditor saw the delete,
// so it calls readBacklog.
func (s Schedule) RewriteDue(deleted time.Time, readBacklog func() (Backlog, error)) (time.Time, error) {
	due := s.dueByMaxAge(s.Start(deleted))
	restarted := deleted.Before(s.rebuilt)
	raised := deleted.Before(s.maxAge.Changed) && s.maxAge.Previous < s.maxAge.current()
	if !restarted && !raised {
		return due, nil
	}
	backlog, err := readBacklog()
	if err != nil {
		return time.Time{}, err
	}
	if restarted {
		return laterDeadline(due, backlog.dueAfterRebuild), nil
	}
	if backlog.mayGrow {
		return due, nil
	}
	// An auditor has served the delete's markers, so its objects have records or are deleted.
	recorded := laterDeadline(deleted.Add(s.maxAge.Previous), backlog.dueAfterChange)
	return earlierDeadline(due, recorded), nil
}

// dueByMaxAge assumes that an auditor saw the delete at once.
func (s Schedule) dueByMaxAge(deleted time.Time) time.Time {
	m := s.maxAge
	due := deleted.Add(m.current())
	if !deleted.Before(m.Changed) {
		return due
	}
	// A lower value shortens deadlines only from the time of the change.
	dueBefore := deleted.Add(m.Previous)
	if due.Before(m.Changed) && due.Before(dueBefore) {
		return earlierDeadline(dueBefore, m.Changed)
	}
	return due
}

// LeavesBy returns when an object has left the bucket if its rewrite is due at a time.
func (s Schedule) LeavesBy(rewriteDue time.Time) time.Time {
	// A shorter grace that was set later does not apply to the time before.
	began := earlierDeadline(rewriteDue, s.Now)
	grace := s.readGrace.Deleting(began, catalog.DefaultReadGrace)
	// A first value has itself as the old one, although the default applied until then.
	isFirstValue := s.readGrace.Old == s.readGrace.Value
	if isFirstValue && began.Before(s.readGrace.Effective) {
		grace = max(grace, catalog.DefaultReadGrace)
	}
	for _, past := range s.pastGraces {
		if began.Before(past.until) {
			grace = max(grace, past.value)
		}
	}
	return rewriteDue.Add(erasure.RemovalTime(grace)).UTC()
}

// Removal is when some deleted data leaves the bucket. It includes the graces.
type Removal struct {
	// LeavesBy is when the last of it has left.
	LeavesBy time.Time `json:"leaves_by,omitzero"`
	// OverdueSince is set if some of it should have left already.
	OverdueSince time.Time `json:"overdue_since,omitzero"`
}

func (r *Removal) add(leavesBy, now time.Time) {
	if leavesBy.After(r.LeavesBy) {
		r.LeavesBy = leavesBy.UTC()
	}
	if now.After(leavesBy) {
		r.OverdueSince = earlierDeadline(r.OverdueSince, leavesBy.UTC())
	}
}

// DeadRemoval is the Removal of the objects that still store deleted rows.
type DeadRemoval struct {
	Removal
	// Waiting counts those whose rewrite is not due yet, which a purge would bring forward.
	Waiting int `json:"waiting_objects,omitempty"`
}

func (s Schedule) removalOf(dead []catalog.DeadObject) (r DeadRemoval) {
	for i := range dead {
		r.add(s.LeavesBy(dead[i].Deadline), s.Now)
		if dead[i].Deadline.After(s.Now) {
			r.Waiting++
		}
	}
	return r
}

// Backlog has the oldest work that removes deleted rows and is not finished.
type Backlog struct {
	schedule Schedule
	// Each is zero if there is none. An auditor serves the marker of a delete at once.
	rewriteDue, markerDue time.Time
	// These are the last deadlines that can belong to a delete from before the rebuild, and from
	// before the change of --gc-max-age.
	dueAfterRebuild, dueAfterChange time.Time
	// mayGrow means that markers are pending that can add dead-bytes records.
	mayGrow bool
}

// ReadBacklog reads every dead-bytes record.
func (s Schedule) ReadBacklog(ctx context.Context, cat catalog.Catalog) (Backlog, error) {
	dead, err := catalog.DeadObjects(ctx, cat, "")
	if err != nil {
		return Backlog{}, err
	}
	debts, err := cat.Debts(ctx)
	if err != nil {
		return Backlog{}, err
	}
	teardowns := debts.Markers[catalog.DutyTeardown]
	return Backlog{
		schedule: s, rewriteDue: catalog.SumDead(dead, s.Now).NextDeadline, markerDue: teardowns.Oldest,
		dueAfterRebuild: lastDeadline(dead, s.rebuilt), dueAfterChange: lastDeadline(dead, s.maxAge.Changed),
		mayGrow: teardowns.Standing > 0 || debts.Markers[catalog.DutyReapCheck].Standing > 0,
	}, nil
}

// lastDeadline covers the objects that can have rows that were deleted before a time. The daily
// scan finds all of those, so a later record belongs to a later delete.
func lastDeadline(dead []catalog.DeadObject, deletedBefore time.Time) (last time.Time) {
	scanned := deletedBefore.Add(auditor.DefaultSweepEvery)
	for i := range dead {
		if dead[i].Since.Before(scanned) {
			last = laterDeadline(last, dead[i].Deadline)
		}
	}
	return last
}

// Delays reports whether a delete is past its date while work remains that is old enough to be its
// own. Objects mix the rows of many deletes, so the catalog cannot tell more.
func (b Backlog) Delays(deleted, rewriteDue time.Time) bool {
	if !b.schedule.Now.After(b.schedule.LeavesBy(rewriteDue)) {
		return false
	}
	late := func(due, own time.Time) bool {
		overdue := !due.IsZero() && b.schedule.Now.After(b.schedule.LeavesBy(due))
		return overdue && due.Before(b.schedule.LeavesBy(own))
	}
	return late(b.rewriteDue, rewriteDue) || late(b.markerDue, b.schedule.Start(deleted))
}
