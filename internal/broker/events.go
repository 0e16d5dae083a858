package broker

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/objstore"
)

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
	s.RecordEvents(ctx, []Outcome{e.outcome(changeErr)})
	return changeErr
}

// mayHaveApplied reports whether a change can have taken effect despite its error.
func mayHaveApplied(err error) bool {
	return chainread.IsAny(err, catalog.ErrAmbiguous, objstore.ErrAmbiguous, objstore.ErrUnavailable, context.Canceled, context.DeadlineExceeded)
}

// RecordEvents stores the events of the changes that succeeded or may have. It also runs after the
// caller has disconnected. Call it inside the changes' journal.Batch, if they have one.
func (s *Session) RecordEvents(ctx context.Context, changes []Outcome) {
	s.Recording().Finish(ctx, changes...)
}

// RecordChange runs a change in a journal.Batch whose entry also has its event.
func (s *Session) RecordChange(ctx context.Context, o Outcome, change func(context.Context) error) error {
	r := s.Recording()
	o.Err = r.batch(ctx, o, change)
	r.Finish(ctx, o)
	return o.Err
}

func (e event) outcome(err error) Outcome { return Outcome{e.kind, e.subject, e.detail, err} }
