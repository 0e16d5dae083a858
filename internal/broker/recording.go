package broker

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/erasure"
)

// Recording stores one event for each change of a request, across its attempts. Events that cannot
// be stored are logged. It is not safe for concurrent use.
type Recording struct {
	session  *Session
	recorder *journal.Recorder
}

// Recording starts the record of a request. End it with Finish.
func (s *Session) Recording() *Recording {
	return &Recording{session: s, recorder: journal.NewRecorder(s.events)}
}

// Committed stores the events of the changes that have no error. Call it inside their journal.Batch,
// so that one entry has both.
func (r *Recording) Committed(ctx context.Context, changes ...Outcome) {
	var rows []catalog.AuditRow
	for _, c := range changes {
		if c.Err == nil {
			rows = append(rows, r.session.eventRow(c))
		}
	}
	if len(rows) > 0 {
		r.store(ctx, rows, r.recorder.Record)
	}
}

// Finish takes the final outcomes. It stores the missing events of changes that succeeded or may have.
func (r *Recording) Finish(ctx context.Context, changes ...Outcome) {
	var unrecorded []Outcome
	var doubtful []catalog.AuditRow
	failed := false
	for _, c := range changes {
		row := r.session.eventRow(c)
		stored := r.recorder.Stored(row)
		undone := stored && chainread.IsAny(c.Err, journal.ErrUndone, catalog.ErrSessionEnded)
		switch {
		case undone, !stored && mayHaveApplied(c.Err):
			row.Detail += doubtSuffix
			doubtful = append(doubtful, row)
		case !stored:
			unrecorded = append(unrecorded, c)
		case c.Err != nil:
			failed = true
		}
	}
	r.Committed(ctx, unrecorded...)
	if failed || len(doubtful) > 0 {
		r.store(ctx, doubtful, r.recorder.RecordFailure)
	}
}

// batch makes one attempt at a change.
func (r *Recording) batch(ctx context.Context, o Outcome, change func(context.Context) error) error {
	return journal.Batch(ctx, func(ctx context.Context) error {
		o.Err = change(ctx)
		r.Committed(ctx, o)
		return o.Err
	})
}

func (r *Recording) store(ctx context.Context, rows []catalog.AuditRow, write func(context.Context, []catalog.AuditRow) error) {
	s := r.session
	if s.events == nil {
		return
	}
	ctx, cancel := context.WithTimeout(dbsession.Detach(ctx), s.Delays().ForBoth(recordTime))
	defer cancel()
	if err := write(ctx, rows); err != nil {
		for _, e := range rows {
			s.opts.Logger.ErrorContext(ctx, "could not store the event of a change", "kind", e.Kind, "subject", e.Subject, "detail", e.Detail, "err", err)
		}
	}
}

func (s *Session) eventRow(o Outcome) catalog.AuditRow {
	row := catalog.AuditRow{Kind: o.Kind, Subject: o.Subject, Detail: o.Detail}
	if who := s.requester(); who != "" {
		row.Detail += " by " + who
	}
	return row
}

// requester names the caller in events and receipts. It is empty for the work of a server itself.
func (s *Session) requester() string {
	switch token := s.token.Load(); {
	case token != nil && s.reportsOperator():
		return erasure.TokenPrefix + token.Name() + " for " + journal.LocalUserPrefix + loggedName(s.caller.LocalUser)
	case token != nil:
		return erasure.TokenPrefix + token.Name()
	case s.IsPrincipal():
		return loggedName(s.caller.Principal.Name)
	case s.caller.LocalUser != "":
		return journal.LocalUserPrefix + loggedName(s.caller.LocalUser)
	case s.caller.Address != "":
		return loggedName(s.caller.Address) + erasure.Unauthenticated
	}
	return s.opts.LocalUser
}

// reportsOperator reports whether a command's local user is recorded after its token's name. A limited
// token is recorded alone, because it finds its own receipts and deletes by that text.
func (s *Session) reportsOperator() bool {
	if s.caller.LocalUser == "" {
		return false
	}
	rights, err := s.Rights(access.AnyScope)
	return err == nil && !rights.Limited()
}
