package strandline

import (
	"cmp"
	"context"
	"iter"
	"log/slog"
	"strconv"
	"sync/atomic"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/segment"
)

// reading is one range over DB.Rows. After a temporary failure it resumes after the last row.
type reading struct {
	db      *DB
	stream  string
	options ReadOptions
	filter  *rowformat.Filter // may be nil
	yield   func(Row, error) bool

	rest *broker.Range // what remains to be read; nil before the first attempt
	done bool          // the caller's loop has ended
}

func (r *reading) attempt(ctx context.Context, s *broker.Session) error {
	if r.rest == nil {
		all, err := rangeOf(&r.options, s.Epoch())
		if err != nil {
			return err
		}
		if r.options.Offset != nil {
			all.From, err = r.db.stack.Topics.For(s).StartAtOffset(ctx, r.stream, *r.options.Offset)
			if err != nil {
				return err
			}
		}
		if err := s.CheckStreamEpoch(ctx, r.stream, all); err != nil {
			return err
		}
		r.rest = &all
	}
	var last segment.Token
	defer func() { r.resumeAfter(last) }()
	if r.filter != nil {
		defer r.warnOmissions()
		r.rest.Filter = &broker.Filter{NewMatch: r.filter.NewMatch, Passed: func(omitted segment.Token) {
			last = omitted
			r.warnOmissions()
		}}
	}
	for row, err := range r.rows(ctx, s) {
		if err == nil {
			err = r.db.life.Err()
		}
		if err != nil {
			return err
		}
		if !row.Owned {
			row.Row = row.Clone()
		}
		var kafka *KafkaRecord
		if topic.Marked(row.Txn) {
			kafka, row.Txn, err = s.PrefixCache().Fields(ctx, s.State(), r.stream, row.Row)
			if err != nil {
				return err
			}
		}
		last = row.Token()
		r.done = !r.yield(Row{Stream: r.stream, Epoch: row.Epoch, Term: row.Term, Row: row.Row, Kafka: kafka}, nil)
		if r.done || r.rest.Limit == 1 {
			break
		}
		r.rest.Limit = max(r.rest.Limit-1, 0)
	}
	if s.StoppedAtTransaction() {
		r.db.warnings.openTransaction(r.op())
	}
	return nil
}

func (r *reading) warnOmissions() {
	if r.filter.NoSeverity() {
		r.db.warnings.noSeverity(r.op())
	}
	if r.filter.Uncertain() {
		r.db.warnings.uncertain(r.op())
	}
}

func (r *reading) op() string { return "read " + strconv.Quote(r.stream) }

// incompleteError is client.ErrUnpublished for a read, which also matches client.ErrIncomplete.
type incompleteError struct{ error }

func (e incompleteError) Unwrap() []error { return []error{e.error, client.ErrIncomplete} }

func (r *reading) rows(ctx context.Context, s *broker.Session) iter.Seq2[broker.Row, error] {
	if !r.options.Follow {
		_, rows := s.Read(ctx, r.stream, *r.rest)
		return rows
	}
	return s.FollowRows(ctx, r.stream, *r.rest, func(start broker.Start) {
		r.warnOmissions()
		if at := start.Resume; at != nil {
			r.rest.From, r.rest.Start, r.rest.FromEnd = at.From, at.Start, false
		}
	})
}

func (r *reading) resumeAfter(last segment.Token) {
	if last.Seq == 0 {
		return
	}
	r.rest.From, r.rest.Token, r.rest.Start, r.rest.FromEnd = last.Pos().Next(), nil, nil, false
	if last.Term != 0 {
		r.rest.Token = &last
	}
}

func rangeOf(o *ReadOptions, epoch segment.Epoch) (broker.Range, error) {
	from, fromEnd := o.From, o.Tail > 0
	if from == client.FromNow && !fromEnd {
		from, fromEnd = "", true
	}
	r, err := broker.ParseRange(from, o.After, o.To, epoch)
	r.Limit, r.Since, r.Until, r.FromEnd, r.Tail = o.Limit, o.Since, o.Until, fromEnd, o.Tail
	r.Published = o.Published
	if o.Tail > 0 && !o.Follow {
		r.Limit = min(cmp.Or(r.Limit, o.Tail), o.Tail) // a resumed read must not run on into newer rows
	}
	return r, err
}

// readWarnings logs that a read stopped at an open transaction, or that a filter omitted rows that it could not judge.
// It does not repeat itself for a program that polls.
type readWarnings struct {
	log *slog.Logger // may be nil

	warnedOpen, warnedNoSeverity, warnedUncertain atomic.Bool
}

func (w *readWarnings) openTransaction(op string) {
	if w.log != nil && !w.warnedOpen.Swap(true) {
		w.log.Warn("recent rows may be missing: the read stopped at an open Kafka transaction", "op", op)
	}
}

func (w *readWarnings) noSeverity(op string) {
	if w.log != nil && !w.warnedNoSeverity.Swap(true) {
		w.log.Warn("the severity filter omitted rows that have no severity or are not OTLP log records", "op", op)
	}
}

func (w *readWarnings) uncertain(op string) {
	if w.log != nil && !w.warnedUncertain.Swap(true) {
		w.log.Warn("the where filter omitted rows that may match", "op", op)
	}
}
