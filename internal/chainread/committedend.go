package chainread

import (
	"context"
	"errors"

	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// findCommittedEnd is findEnd for a reader of committed rows. To it, a partition ends before its
// first open row, so that a follower from there gets whole transactions.
func (v *View) findCommittedEnd(ctx context.Context, stream string, r *Range, follow bool) (streamEnd, error) {
	raw, err := v.findEnd(ctx, stream, r, follow)
	if err != nil {
		return raw, err
	}
	open, used, err := v.FirstOpenRow(ctx, stream, r.From, r.To)
	if err != nil || !used {
		return raw, err
	}
	end, window := streamEnd{start: raw.start}, Range{From: r.From, To: r.To, Since: r.Since, Until: r.Until, Tail: r.Tail, Published: r.Published}
	if end.open = open != (segment.Pos{}); end.open {
		if window.To = (segment.Pos{Epoch: open.Epoch, Seq: open.Seq - 1}); open.Less(end.start) {
			end.start = open
		}
	}
	hasRows, startsBeforeOpen := raw.rows > 0, !end.open || r.From.Less(open)
	for more := hasRows && startsBeforeOpen; more; window.Tail *= 4 {
		found, err := v.findEnd(ctx, stream, &window, follow)
		if err == nil && found.rows > 0 {
			rows := window
			rows.From, rows.Limit = found.start, found.rows
			err = v.keepLast(ctx, stream, rows, r.Tail, &end)
		}
		if err != nil {
			return raw, err
		}
		more = end.rows < r.Tail && found.rows == window.Tail
	}
	if c := raw.claim; c != nil && c.Epoch == end.start.Epoch {
		end.claim = &segment.Token{Epoch: c.Epoch, Term: c.Term, Seq: end.start.Seq - 1}
	}
	return end, nil
}

// keepLast moves end to the last n committed rows of a range, if it has any.
func (v *View) keepLast(ctx context.Context, stream string, r Range, n int, end *streamEnd) error {
	all, err := v.scanCommitted(ctx, stream, r)
	if err != nil || all.rows == 0 {
		return err
	}
	if end.start, end.rows = all.first, min(all.rows, n); all.rows > n {
		r.Limit = all.rows - n + 1
		all, err = v.scanCommitted(ctx, stream, r)
		end.start = segment.Later(end.start, all.last)
	}
	return err
}

// committedSpan describes the committed rows of a range, up to its first open row.
type committedSpan struct {
	rows        int
	first, last segment.Pos
}

func (v *View) scanCommitted(ctx context.Context, stream string, r Range) (span committedSpan, _ error) {
	q := Query{Stream: stream, Range: r, Local: true, prepared: true}
	for row, err := range v.Rows(ctx, q) {
		if err != nil {
			return span, err
		}
		if span.last = row.Token().Pos(); span.rows == 0 {
			span.first = span.last
		}
		span.rows++
	}
	return span, nil
}

// FirstOpenRow returns zero if no row between two positions is open. used is false if the stream
// cannot have rows of transactions.
func (v *View) FirstOpenRow(ctx context.Context, stream string, from, to segment.Pos) (at segment.Pos, used bool, _ error) {
	if partition, err := v.IsPartition(ctx, stream); !partition {
		return at, false, err
	}
	view, err := v.Outcomes.Refresh(ctx)
	if err != nil || !view.Used() {
		return at, false, err
	}
	open, err := txn.LocateOpen(ctx, v.Catalog, &view.Heads)
	if err != nil {
		return at, true, err
	}
	name, partition, _ := v.Topics.Get().Parse(stream)
	bound, included := lowestBound(open, name, partition)
	unlisted, inDoubt, err := v.Streams.UnlistedBound(ctx, stream, open)
	if err != nil {
		return at, true, err
	}
	if lower := !included || unlisted.Less(bound); inDoubt && lower {
		bound, included = unlisted, true
	}
	if !included {
		return at, true, nil
	}
	if bound.Epoch != 0 {
		from = segment.Later(from, bound.Next())
	}
	q := Query{
		Stream: stream, Range: Range{From: from, To: to}, Local: true, OnOpen: func(o OpenTransaction) { at = o.At }, prepared: true,
		SkipDeleted: true, SkipLost: true, // those rows are in no reader's way
	}
	err = v.NewRead(q).Run(ctx, func(*Row) bool { return true })
	if errors.Is(err, localtier.ErrNotOwner) { // this process sees no row there
		err = nil
	}
	return at, true, err
}

// lowestBound returns a position before the rows that transactions have in a partition.
func lowestBound(open []txn.Producer, name string, partition int32) (bound segment.Pos, included bool) {
	for i := range open {
		for _, t := range open[i].Topics {
			if after, ok := t.After[partition]; ok && t.Name == name && (!included || after.Less(bound)) {
				bound, included = after, true
			}
		}
	}
	return bound, included
}
