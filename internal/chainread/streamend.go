package chainread

import (
	"cmp"
	"context"
	"errors"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/streams/holes"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// maxTailWindow bounds the seqs that one step of a search in local files reads, except after a step
// that found few rows: a hole can have billions of seqs.
const maxTailWindow = 1 << 16

// streamEnd is where the last rows of a stream start, or the position after it if rows is 0.
type streamEnd struct {
	start segment.Pos
	rows  int
	// claim is the position before start if a takeover can still invalidate it.
	claim *segment.Token
	// open means that a row of an open Kafka transaction follows.
	open bool
}

// End is the result of SeekEnd.
type End struct {
	Rows int // that follow the new start
	// BeforeOpen means that a row of an open Kafka transaction follows them.
	BeforeOpen bool
}

// SeekEnd replaces a range's tail with a position. For a follower, a stream without rows is no error.
func (v *View) SeekEnd(ctx context.Context, stream string, r *Range, follow bool) (End, error) {
	if r.Token != nil {
		if err := v.Bucket.Check(ctx, stream, *r.Token); err != nil {
			return End{}, err
		}
	}
	end, err := v.findCommittedEnd(ctx, stream, r, follow)
	switch {
	case err == nil, follow && IsAbsent(err):
	case errors.Is(err, catalog.ErrNotFound) && v.Disk != nil && end.claim == nil && !r.Published:
		return End{}, cmp.Or(v.ServedElsewhere(ctx, stream), NoStream(stream)) // its owner may have unpublished rows
	default:
		return End{}, AsNoStream(stream, err)
	}
	if r.From.Less(end.start) {
		r.From, r.Token, r.Start = end.start, nil, end.claim
	}
	return End{Rows: end.rows, BeforeOpen: end.open}, nil
}

// CountBack returns where the last r.Tail rows of a range start, and how many there are. It counts the rows of all transactions.
func (v *View) CountBack(ctx context.Context, stream string, r Range) (start segment.Pos, rows int, _ error) {
	end, err := v.findEnd(ctx, stream, &r, false)
	return end.start, end.rows, err
}

func (v *View) findEnd(ctx context.Context, stream string, r *Range, follow bool) (end streamEnd, err error) {
	search := localSearch{catalog: v.Catalog, log: v.LogOf(v.NewestChain(Selection{Stream: stream})), stream: stream, want: r, cold: r.bounds()}
	if search.log.Exists() && !r.Published {
		switch err := search.run(ctx); {
		case err == nil:
			end, search.cold.PublishedOnly = search.end, true
		case !follow || !LogStopped(err):
			return end, err
		default:
			search.cold = r.bounds()
		}
	}
	if search.exists && end.claim != nil && end.rows == r.Tail {
		return end, nil
	}
	start, rows, err := v.Bucket.TailStart(ctx, stream, r.From, search.cold, r.Tail-end.rows)
	switch {
	case search.exists && IsAbsent(err):
		return end, nil
	case err == nil && (rows > 0 || end.claim == nil):
		return streamEnd{start: start, rows: end.rows + rows}, nil
	}
	return end, err
}

// localSearch looks backwards through the rows that only a stream's owner has.
type localSearch struct {
	catalog catalog.Catalog
	log     Log
	stream  string
	want    *Range

	end    streamEnd
	cold   coldload.Bounds // what remains to be searched in the bucket
	exists bool            // the stream is known to exist
}

func (l *localSearch) run(ctx context.Context) error {
	for range MaxTurns {
		var notLocal *localtier.NotLocalError
		if err := l.search(ctx); !errors.As(err, &notLocal) {
			l.end.claim = new(l.log.token(l.end.start.Seq - 1))
			return err
		}
	}
	return ErrTooManyTurns
}

func (l *localSearch) search(ctx context.Context) error {
	first, next, err := l.log.Span(ctx)
	if err != nil {
		return err
	}
	// The plan is newer than first, so it includes every row that has left the disk.
	p, err := l.catalog.Plan(ctx, catalog.PlanRequest{Stream: l.stream, From: l.log.pos(1), Limit: 1})
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return err
	}
	floor := segment.Later(l.log.pos(max(first, 1)), segment.Later(p.LiveFrom, p.Stream.Last.Next()))
	if floor.Epoch != l.log.Chain.Epoch {
		return localtier.ErrClosed
	}
	l.end = streamEnd{start: l.log.pos(max(next, floor.Seq))}
	l.exists, l.cold = err == nil && !p.Stream.Deleted, l.want.bounds()
	// Rows that are published during the search must not be counted twice.
	if below := l.log.pos(floor.Seq - 1); l.cold.To == (segment.Pos{}) || below.Less(l.cold.To) {
		l.cold.To = below
	}
	for width := segment.Seq(256); next > floor.Seq && (l.end.rows < l.want.Tail || !l.exists); {
		from := next - min(width, next-floor.Seq)
		read, err := l.count(ctx, from, next-1)
		if err != nil {
			return err
		}
		next, width = from, nextTailWindow(width, read)
	}
	return nil
}

// nextTailWindow returns how many seqs to search after a window that had so many rows.
func nextTailWindow(width segment.Seq, rows int) segment.Seq {
	if rows > maxTailWindow/4 {
		return maxTailWindow
	}
	return 4 * width
}

func (l *localSearch) count(ctx context.Context, from, to segment.Seq) (read int, _ error) {
	r := l.want
	minTime, maxTime := l.cold.MinTime(), l.cold.MaxTime()
	wanted, gaps := holes.Tail{Want: r.Tail - l.end.rows, From: r.From, To: r.To}, r.Watcher.IfGaps()
	for row, err := range l.log.watchedRows(ctx, l.stream, from, to, r.Watcher) {
		if err != nil {
			return read, err
		}
		l.exists = true
		read++
		if minTime <= row.Time && row.Time <= maxTime {
			wanted.Add(l.log.pos(row.Seq), min(holes.LastSeq(gaps, row.Seq), to))
		}
	}
	if start, n := wanted.Start(); n > 0 {
		l.end.start, l.end.rows = start, l.end.rows+n
	}
	return read, nil
}
