package journal

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
)

// Recorder stores the events of one request, once each, however many attempts the request makes.
// Its methods take rows with only a kind, a subject and a detail. It is not safe for concurrent use.
type Recorder struct {
	log  catalog.Catalog
	sent map[catalog.AuditRow]sentEvent
}

type sentEvent struct {
	at     time.Time
	stored bool
}

// NewRecorder returns a Recorder that also journals events if log wraps a Journal.Catalog.
func NewRecorder(log catalog.Catalog) *Recorder {
	return &Recorder{log: log, sent: map[catalog.AuditRow]sentEvent{}}
}

// Stored reports whether Record has stored an event in the catalog.
func (r *Recorder) Stored(row catalog.AuditRow) bool { return r.sent[row].stored }

// Record stores the events of committed changes. Inside their Batch, the events become part of its
// entry. Outside, those of the journaled kinds cost an entry of their own.
func (r *Recorder) Record(ctx context.Context, rows []catalog.AuditRow) error {
	if !slices.ContainsFunc(rows, isJournaled) {
		return r.storeOnly(ctx, rows)
	}
	j := r.log.Journal()
	if j == nil {
		return r.storeOnly(ctx, rows)
	}
	repeats := slices.ContainsFunc(rows, func(row catalog.AuditRow) bool { return !r.sent[row].at.IsZero() })
	events, err := r.assignTimes(ctx, j, rows)
	if err != nil {
		return err
	}
	stored, err := j.RecordEvents(ctx, events, repeats)
	for i, row := range rows {
		r.sent[row] = sentEvent{at: events[i].Time, stored: stored}
	}
	return err
}

// RecordFailure ends a request that failed but may have made changes. It stores more events without
// waiting for the bucket, and leaves all of the request's events to the next entry.
func (r *Recorder) RecordFailure(ctx context.Context, rows []catalog.AuditRow) error {
	if err := r.storeOnly(ctx, rows); err != nil {
		return err
	}
	journaled := false
	for row := range r.sent {
		journaled = journaled || isJournaled(row)
	}
	if !journaled {
		return nil
	}
	if j := r.log.Journal(); j != nil {
		j.MarkMissedEvents(ctx)
	}
	return nil
}

func (r *Recorder) storeOnly(ctx context.Context, rows []catalog.AuditRow) error {
	rows = slices.DeleteFunc(slices.Clone(rows), r.Stored)
	if err := streambatch.AuditAll(ctx, r.log, rows); err != nil {
		return err
	}
	for _, row := range rows {
		r.sent[row] = sentEvent{stored: true}
	}
	return nil
}

// assignTimes keeps the times of earlier attempts. The others differ even if the clock is coarse.
func (r *Recorder) assignTimes(ctx context.Context, j catalog.Journal, rows []catalog.AuditRow) ([]catalog.AuditRow, error) {
	now, err := r.log.Now(ctx)
	if err != nil {
		return nil, err
	}
	events := slices.Clone(rows)
	for i, row := range rows {
		events[i].Time = r.sent[row].at
		if events[i].Time.IsZero() {
			events[i].Time = j.EventTime(now)
		}
	}
	return events, nil
}

// RecordEvents implements catalog.Journal.
func (j *Journal) RecordEvents(ctx context.Context, rows []catalog.AuditRow, repeats bool) (stored bool, _ error) {
	events := make([]Event, len(rows))
	for i, row := range rows {
		events[i] = eventOf(row)
	}
	err := j.storeEvents(ctx, events, repeats)
	return err == nil, errors.Join(err, j.noteEvents(ctx, events))
}

// EventTime follows a clock that was set back by more than a second.
func (j *Journal) EventTime(now time.Time) time.Time {
	j.eventMu.Lock()
	defer j.eventMu.Unlock()
	if ahead := j.lastEvent.Sub(now); ahead >= 0 && ahead < time.Second {
		now = j.lastEvent.Add(time.Nanosecond)
	}
	j.lastEvent = now
	return now
}

func (j *Journal) storeEvents(ctx context.Context, events []Event, repeats bool) error {
	if repeats { // a failover may have lost the earlier attempt's events
		recent, err := recentEvents(ctx, j.cat)
		if err != nil {
			return err
		}
		events = without(events, recent)
	}
	rows := make([]catalog.AuditRow, len(events))
	for i, e := range events {
		rows[i] = e.row()
	}
	return streambatch.AuditAll(ctx, j.cat, rows)
}
