package broker

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/storage/dbsession"
	"github.com/strandline/strandline/internal/storage/streambatch"
	"github.com/strandline/strandline/objstore"
)

// EventLog is the part of a catalog.Catalog that stores events.
type EventLog interface {
	Audit(ctx context.Context, kind, subject, detail string) error
}

// The kinds of events that record a caller's change.
const (
	eventDelete         = "delete"
	eventDeletePrefix   = "delete-prefix"
	eventTrim           = "trim"
	eventRule           = "retention-rule"
	eventCursorCreate   = "cursor-create"
	eventCursorReset    = "cursor-reset"
	eventCursorDelete   = "cursor-delete"
	eventConsumerCreate = "consumer-create"
	eventConsumerDelete = "consumer-delete"

	eventTransactionAbort = "transaction-abort"
)

// recordTime limits how long an event can delay a response.
const recordTime = 5 * time.Second

// event is a change that a caller requested.
type event struct{ kind, subject, detail string }

// Outcome is a change that a caller requested, and its error.
type Outcome struct {
	Kind, Subject, Detail string
	Err                   error
}

// record is RecordEvents for one change, and returns its error.
func (s *Session) record(ctx context.Context, e event, changeErr error) error {
	s.RecordEvents(ctx, []Outcome{{e.kind, e.subject, e.detail, changeErr}})
	return changeErr
}

// mayHaveApplied reports whether a change can have taken effect despite its error.
func mayHaveApplied(err error) bool {
	return IsAny(err, catalog.ErrAmbiguous, objstore.ErrAmbiguous, objstore.ErrUnavailable, context.Canceled, context.DeadlineExceeded)
}

// RecordEvents stores the events of the changes that succeeded or may have. It also runs after the
// caller has disconnected. Events that the catalog refuses are logged.
func (s *Session) RecordEvents(ctx context.Context, changes []Outcome) {
	var caller string
	if name := s.tokenName.Load(); name != nil {
		caller = " by token " + *name
	} else if s.IsPrincipal() {
		caller = " by " + loggedName(s.caller.Principal.Name)
	}
	var events []catalog.AuditRow
	for _, c := range changes {
		e := catalog.AuditRow{Kind: c.Kind, Subject: c.Subject, Detail: c.Detail + caller}
		if mayHaveApplied(c.Err) {
			e.Detail += "; the request failed, and may not have been applied"
		} else if c.Err != nil {
			continue
		}
		events = append(events, e)
	}
	if s.events == nil {
		return
	}
	ctx, cancel := context.WithTimeout(dbsession.Detach(ctx), s.Delays().ForBoth(recordTime))
	defer cancel()
	if err := streambatch.AuditAll(ctx, s.events, events); err != nil {
		for _, e := range events {
			s.opts.Logger.ErrorContext(ctx, "could not store the event of a change", "kind", e.Kind, "subject", e.Subject, "detail", e.Detail, "err", err)
		}
	}
}

// RecordEvent stores the event of a change that succeeded or may have, and returns changeErr.
func (s *Session) RecordEvent(ctx context.Context, kind, subject, detail string, changeErr error) error {
	return s.record(ctx, event{kind, subject, detail}, changeErr)
}
