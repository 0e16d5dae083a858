package broker

import (
	"cmp"
	"context"
	"iter"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

// Row is a stored row. Unless Owned is set, its bytes are valid until the next row is requested.
type Row struct {
	coldload.ShardRow
	// Term completes the row's token. If it is 0, the row is published and EPOCH.SEQ identifies it.
	Term segment.Term
	// Owned means that the caller may keep and change the bytes. They share an allocation with
	// the adjacent rows of this read.
	Owned bool

	_ [8]byte // a multiple of 16 bytes is copied in the same steps as ShardRow, which is faster
}

// Token returns the row's token, which is only meaningful if Term is set.
func (r *Row) Token() segment.Token { return segment.Token{Epoch: r.Epoch, Term: r.Term, Seq: r.Seq} }

// CheckReadable accepts the names of streams that can be read, which include reserved ones.
func CheckReadable(stream string) error {
	if err := segment.CheckStream(stream); err != nil && segment.CheckReserved(stream) != nil {
		return err
	}
	return nil
}

// Read yields a stream's rows in order, each once, or ends with an error. It includes every row that was
// acknowledged before it began, unless r.Published is set. If only an owner that cannot be asked may
// have some, the error is ErrUnpublished.
// Like every read of a session, it omits aborted Kafka transactions and ends before an open one.
func (s *Session) Read(ctx context.Context, stream string, r Range) (Origin, iter.Seq2[Row, error]) {
	if r.Filter != nil {
		return s.readFiltered(ctx, stream, r)
	}
	if err := cmp.Or(s.AuthorizeStream(access.View, stream), CheckReadable(stream)); err != nil {
		return Origin{}, failed(err)
	}
	if err := s.checkUndone(ctx, stream, lastSeen(r.From, r.Token)); err != nil {
		return Origin{}, failed(err)
	}
	return completeRead{
		Session: s, stream: stream,
		locate: func() Origin { return s.streamOrigin(ctx, stream, r.To) },
		here:   func(origin Origin, r Range) iter.Seq2[Row, error] { return s.readHere(ctx, stream, origin, r) },
	}.start(ctx, r)
}

// readHere reads a stream without asking another process.
func (s *Session) readHere(ctx context.Context, stream string, origin Origin, r Range) iter.Seq2[Row, error] {
	if r.FromEnd {
		rows, err := s.seekEnd(ctx, stream, &r, false)
		if err != nil {
			return failed(err)
		}
		if rows == 0 {
			return func(func(Row, error) bool) {}
		}
		r.Limit = min(cmp.Or(r.Limit, rows), rows)
	}
	if err := s.checkStreamLosses(ctx, stream, r.From, r.To); err != nil {
		return failed(err)
	}
	read := func(r Range) iter.Seq2[Row, error] {
		return s.checkedRows(ctx, stream, &r, streamOptions{origin: origin, probe: true})
	}
	if !mayBePartition(stream) {
		return read(r)
	}
	return s.completeRows(ctx, r, read)
}

func failed(err error) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) { yield(Row{}, err) }
}

func withTerms(rows iter.Seq2[coldload.ShardRow, error], termIn func(segment.Epoch) segment.Term) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		for row, err := range rows {
			if err != nil {
				yield(Row{}, err)
				return
			}
			if !yield(Row{ShardRow: row, Term: cmp.Or(row.Term, termIn(row.Epoch))}, nil) {
				return
			}
		}
	}
}

func withoutTerms(rows iter.Seq2[Row, error]) iter.Seq2[coldload.ShardRow, error] {
	return func(yield func(coldload.ShardRow, error) bool) {
		rows(func(row Row, err error) bool { return yield(row.ShardRow, err) })
	}
}

func ofStream(stream string, rows iter.Seq2[coldload.Row, error]) iter.Seq2[coldload.ShardRow, error] {
	return func(yield func(coldload.ShardRow, error) bool) {
		for row, err := range rows {
			if !yield(coldload.ShardRow{Stream: stream, Epoch: row.Epoch, Term: row.Term, Row: row.Row}, err) {
				return
			}
		}
	}
}

// bounded wraps yield so that it omits rows outside the time range and stops at b.Limit.
func bounded(b coldload.Bounds, yield func(coldload.ShardRow, error) bool) func(coldload.ShardRow, error) bool {
	minTime, maxTime, rows := b.MinTime(), b.MaxTime(), 0
	return func(row coldload.ShardRow, err error) bool {
		if err == nil && (row.Time < minTime || row.Time > maxTime) {
			return true
		}
		rows++
		return yield(row, err) && rows != b.Limit
	}
}
