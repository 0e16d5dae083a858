package broker

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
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
)

// recordTime limits how long an event can delay a response.
const recordTime = 5 * time.Second

// event is a change that a caller requested.
type event struct{ kind, subject, detail string }

// record stores the event of a change that succeeded or may have, and returns the change's error.
// It also runs after the caller has disconnected. An event that the catalog refuses is logged.
func (s *Session) record(ctx context.Context, e event, changeErr error) error {
	uncertain := IsAny(changeErr, catalog.ErrAmbiguous, objstore.ErrAmbiguous, objstore.ErrUnavailable, context.Canceled, context.DeadlineExceeded)
	if s.events == nil || changeErr != nil && !uncertain {
		return changeErr
	}
	detail := e.detail + " without a token"
	if name := s.tokenName.Load(); name != nil {
		detail = e.detail + " by token " + *name
	}
	if uncertain {
		detail += "; the request failed, and may not have been applied"
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTime)
	defer cancel()
	if err := s.events.Audit(ctx, e.kind, e.subject, detail); err != nil {
		s.opts.Logger.ErrorContext(ctx, "could not store the event of a change", "kind", e.kind, "subject", e.subject, "detail", detail, "err", err)
	}
	return changeErr
}

// RecordEvent stores the event of a change that succeeded or may have, and returns changeErr.
func (s *Session) RecordEvent(ctx context.Context, kind, subject, detail string, changeErr error) error {
	return s.record(ctx, event{kind, subject, detail}, changeErr)
}
