package broker

import (
	"cmp"
	"context"
	"errors"
	"iter"

	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/segment"
)

// The search for a stream's last matches reads windows of rows, newest first. They grow, so that a
// rare match costs few reads and a frequent one few rows.
const (
	firstMatchWindow  = 256
	matchWindowGrowth = 4
	maxMatchWindow    = 1 << 22
)

// lastMatches describes up to Range.Tail matching rows at the end of a stream.
type lastMatches struct {
	origin      Origin
	count       int
	first, last segment.Token // of the matches, if there are any
	end         segment.Token // the last row of the range, or zero
}

// readLastMatches is Read for a tail with a filter.
func (s *Session) readLastMatches(ctx context.Context, stream string, r Range) (Origin, iter.Seq2[Row, error]) {
	found, err := s.findLastMatches(ctx, stream, r)
	if err != nil {
		return found.origin, failed(err)
	}
	if found.count == 0 {
		return found.origin, func(func(Row, error) bool) {}
	}
	r.FromEnd, r.Tail, r.From, r.To, r.Token = false, 0, found.first.Pos(), found.last.Pos(), nil
	if found.first.Term != 0 {
		r.Token = &found.first
	}
	r.Limit = min(cmp.Or(r.Limit, found.count), found.count)
	return s.Read(ctx, stream, r)
}

// seekLastMatches replaces the tail of a filtered follow with a position.
func (s *Session) seekLastMatches(ctx context.Context, stream string, r *Range) error {
	found, err := s.findLastMatches(ctx, stream, *r)
	if errors.Is(err, ErrUnpublished) { // a follow needs no owner
		published := *r
		published.Published = true
		found, err = s.findLastMatches(ctx, stream, published)
	}
	if err != nil && !chainread.IsAbsent(err) {
		return err
	}
	before := found.end
	if before == (segment.Token{}) {
		return nil // the range has no row yet, so all of them are new
	}
	if found.count > 0 {
		before = found.first
		before.Seq--
	}
	r.From, r.Token, r.Start = before.Pos().Next(), nil, nil
	if before.Term != 0 {
		r.Start = &before
	}
	return nil
}

func (s *Session) findLastMatches(ctx context.Context, stream string, r Range) (found lastMatches, _ error) {
	f, window := s.rows.NewRowFilter(r.Filter), r
	window.Filter, window.Limit, window.Borrow = nil, 0, true
	window.Tail = max(firstMatchWindow, min(r.Tail, maxMatchWindow))
	for searched := (segment.Pos{}); ; {
		origin, rows := s.Read(ctx, stream, window)
		if searched == (segment.Pos{}) {
			found.origin = origin
		}
		w, err := searchWindow(ctx, f, rows, searched, r.Tail-found.count)
		if err != nil {
			return found, err
		}
		found.end = cmp.Or(found.end, w.last)
		if n := len(w.matches); n > 0 {
			found.count, found.first, found.last = found.count+n, w.matches[0], cmp.Or(found.last, w.matches[n-1])
		}
		if found.count == r.Tail || w.rows < window.Tail {
			return found, nil
		}
		// The windows share a row, because the first seq of an epoch has no position before it.
		searched = w.first.Pos()
		window.To, window.Tail = searched, min(window.Tail*matchWindowGrowth, maxMatchWindow)
	}
}

// matchWindow is the result of searchWindow.
type matchWindow struct {
	rows        int
	first, last segment.Token
	matches     []segment.Token
}

// searchWindow finds the last n matches among rows, except the one that was searched already.
func searchWindow(ctx context.Context, f *chainread.RowFilter, rows iter.Seq2[Row, error], searched segment.Pos, n int) (w matchWindow, err error) {
	var row Row
	for row, err = range rows {
		if err != nil {
			return w, err
		}
		if w.last = row.Token(); w.rows == 0 {
			w.first = w.last
		}
		if w.rows++; w.last.Pos() == searched {
			continue
		}
		keep, err := f.Keeps(ctx, &row.ShardRow, row.Term)
		if err != nil {
			return w, err
		}
		if keep {
			w.matches = append(w.matches[max(len(w.matches)+1-n, 0):], w.last)
		}
	}
	return w, nil
}
