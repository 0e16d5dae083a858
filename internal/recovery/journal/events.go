package journal

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
)

// An event is stored in the catalog before its change's entry takes a number, so every checkpoint
// that replaces the entry has the event too. Both copies have the same time, which identifies them.

// Event records who made a change. Release 0.5.0 ignores it.
type Event struct {
	Time    int64  `json:"time"` // Unix nanoseconds, by the catalog's clock
	Kind    string `json:"kind"`
	Subject string `json:"subject"`
	Detail  string `json:"detail"`
}

// eventBytes is roughly the JSON of an event, without its texts.
const eventBytes = 64

// missedEventsKey exists while a recent event may be in no entry. The next linked entry finds it
// without another query, because it lists this prefix anyway.
const missedEventsKey = unlinkedPrefix + "events"

// requestKinds are the journaled events that a Recorder stores.
var requestKinds = append(streambatch.RequestKinds(), "trim")

func eventOf(r catalog.AuditRow) Event {
	return Event{Time: r.Time.UnixNano(), Kind: r.Kind, Subject: r.Subject, Detail: r.Detail}
}

func (e Event) row() catalog.AuditRow {
	return catalog.AuditRow{Time: time.Unix(0, e.Time).UTC(), Kind: e.Kind, Subject: e.Subject, Detail: e.Detail}
}

func isJournaled(r catalog.AuditRow) bool {
	return slices.Contains(requestKinds, r.Kind) || isOperatorEvent(r.Kind, r.Subject)
}

func journaledEvents(rows []catalog.AuditRow) (events []Event) {
	for _, r := range rows {
		if isJournaled(r) {
			events = append(events, eventOf(r))
		}
	}
	return events
}

// recentEvents returns the journaled events among the catalog's latest page, oldest first.
func recentEvents(ctx context.Context, cat catalog.Catalog) ([]Event, error) {
	last, err := streambatch.LastEvent(ctx, cat)
	if err != nil {
		return nil, err
	}
	rows, err := cat.AuditRows(ctx, max(0, last-catalog.MaxPage), catalog.MaxPage)
	return journaledEvents(rows), err
}

// without returns the events that are not among the others.
func without(events, others []Event) []Event {
	known := make(map[Event]bool, len(others))
	for _, e := range others {
		known[e] = true
	}
	return slices.DeleteFunc(slices.Clone(events), func(e Event) bool { return known[e] })
}

// noteEvents adds events to the context's batch, or writes an entry for them if there is none.
func (j *Journal) noteEvents(ctx context.Context, events []Event) error {
	if len(events) == 0 {
		return nil
	}
	stored := func() ([]Event, error) { return events, nil }
	_, err := change(ctx, j, stored, func(b *batch, events []Event) { b.events = append(b.events, events...) })
	return err
}

// MarkMissedEvents asks the next entry to include the recent events. The retry of a failed request
// may find nothing to change, and then has no event of its own.
func (j *Journal) MarkMissedEvents(ctx context.Context) {
	// If this fails too, the events wait for the next checkpoint.
	_, _ = j.cat.UpdateState(ctx, catalog.StateChange{Key: missedEventsKey, Expect: catalog.AnyVersion})
}

// saveMissedEvents writes an entry for the events of failed requests that nobody has retried.
func (j *Journal) saveMissedEvents(ctx context.Context) error {
	_, err := j.cat.GetState(ctx, missedEventsKey)
	if errors.Is(err, catalog.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return (&batch{journal: j}).write(ctx)
}

func (b *batch) addEvents(ctx context.Context, e *entry) error {
	events := b.events
	if e.missedEvents {
		recent, err := recentEvents(ctx, e.cat)
		if err != nil {
			return err
		}
		events = append(recent, without(events, recent)...)
	}
	exists := make(map[string]bool, len(b.trims))
	for name := range b.trims { // addTrims has found them
		exists[name] = true
	}
	return e.addEvents(ctx, events, exists)
}

func (e *entry) addAllEvents(ctx context.Context) error {
	for after := int64(0); ; {
		rows, err := e.cat.AuditRows(ctx, after, pageSize)
		if err != nil {
			return err
		}
		err = e.addEvents(ctx, journaledEvents(rows), map[string]bool{})
		if err != nil || len(rows) < pageSize {
			return err
		}
		after = rows[pageSize-1].Seq
	}
}

// addEvents takes the names of streams that are already known to exist.
func (e *entry) addEvents(ctx context.Context, events []Event, exists map[string]bool) error {
	events, err := eraseForgotten(ctx, e.cat, events, exists)
	if err != nil {
		return err
	}
	for _, event := range events {
		e.record.Events = append(e.record.Events, event)
		size := eventBytes + len(event.Kind) + len(event.Subject) + len(event.Detail)
		if err := e.added(size - itemBytes); err != nil {
			return err
		}
	}
	return nil
}
