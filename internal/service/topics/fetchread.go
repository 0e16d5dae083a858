package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

const (
	// batchAllowance and recordAllowance cover what the wire format adds to the stored bytes.
	batchAllowance  = 61
	recordAllowance = 8
	// guessedRowBytes sizes a read until some rows have been seen.
	guessedRowBytes = 512
)

// errNoRows means that a read found no row before the end. Only a seek can tell whether they were deleted.
var errNoRows = errors.New("the rows before the partition's end are missing")

func fetchedBytes(row *segment.Row) int { return len(row.Txn) + len(row.Payload) + recordAllowance }

// partitionRead is one partition's part of a fetch.
type partitionRead struct {
	*Service
	open   *partition
	out    *Fetched
	index  int // in the request
	emit   func(int, topic.Record)
	offset int64 // the next one that the consumer needs
	limit  int   // on bytes
	exempt bool  // its first record may exceed the limit

	partitionView
	at    bookmark
	bytes int
	full  bool // more rows are visible than it returns
}

// run adds the visible rows that fit.
func (r *partitionRead) run(ctx context.Context) (err error) {
	if r.partitionView, err = r.open.view(ctx); err != nil {
		return err
	}
	r.out.Start, r.out.End = r.open.knownFirst().offset, r.end.Next
	if r.end.Next == 0 {
		r.out.Start = 0
	}
	if r.offset > r.end.Next {
		return cmp.Or(r.confirmLeader(ctx), r.outOfRange(r.offset))
	}
	requested := r.offset
	err = r.readVisible(ctx)
	if r.out.Count == 0 && errors.Is(err, ErrOffsetRange) && r.end.MayHaveGap(r.offset) {
		if err = r.skipLeadingGap(ctx); err == nil {
			err = r.readVisible(ctx)
		}
	}
	if err != nil || r.out.Count > 0 || r.full || requested == r.end.Next {
		return err
	}
	return r.skipTrailingGap()
}

// readVisible reads from an offset that is not beyond the end.
func (r *partitionRead) readVisible(ctx context.Context) error {
	if r.offset < max(r.out.Start, 0) {
		return r.outOfRange(r.offset)
	}
	at, known := r.open.bookmarkFor(r.offset)
	if r.at = at; r.offset == r.end.Next || known && r.end.Last.Less(at.pos) {
		return nil
	}
	if r.full = !r.exempt && r.limit <= r.bytes+batchAllowance; r.full {
		return nil
	}
	release, err := r.broker.AdmitRead(ctx)
	if err != nil {
		return err
	}
	defer release()
	if !known {
		return r.seekAndRead(ctx)
	}
	switch err = r.read(ctx); {
	case r.out.Count > 0:
	case overtaken(err), errors.Is(err, errNoRows): // the bookmark can be in deleted rows of other streams
		return r.seekAndRead(ctx)
	case unreadable(err): // so can a range that a rebuild marked as possibly lost
		if at, found, _ := r.countTo(ctx, r.offset); found && at.pos != r.at.pos {
			r.at = at
			return r.read(ctx)
		}
	}
	return err
}

// confirmLeader keeps a writer that has been replaced from making a consumer reset its position.
func (r *partitionRead) confirmLeader(ctx context.Context) error {
	row, err := r.broker.Catalog().Chain(ctx, r.open.log.Chain())
	if err == nil && row.Term != r.open.log.Term() {
		return &localtier.NotOwnerError{Stream: r.stream, Shard: row.Shard, Owner: row.Address}
	}
	return err
}

func (r *partitionRead) seekAndRead(ctx context.Context) (err error) {
	var found bool
	if r.at, found, err = r.seekInGap(ctx); !found && (err == nil || overtaken(err) || unreadable(err)) {
		r.at, err = r.seek(ctx, r.offset)
	}
	if err != nil {
		return err
	}
	r.open.remember(r.offset, r.at)
	switch err = r.read(ctx); {
	case overtaken(err):
		return r.outOfRange(r.offset)
	case errors.Is(err, errNoRows):
		return &coldload.ReadError{Stream: r.stream, At: r.at.pos, Kind: coldload.ErrLost, Err: err}
	}
	return err
}

// read continues at r.at, and leaves a bookmark where it ends.
func (r *partitionRead) read(ctx context.Context) error {
	from := r.at.offset
	err := r.readAhead(ctx)
	for err == nil && !r.full && !r.end.Last.Less(r.at.pos) {
		err = r.readPage(ctx)
	}
	if r.at.offset > from || r.full {
		r.at.left = time.Now()
		r.open.remember(r.offset, r.at)
	}
	return err
}

// readPage reads as many rows as are expected to fit. A read that reaches its row limit leaves its
// last chunk in the reader's cache for the next one, so it aims low and reads a few surplus rows.
func (r *partitionRead) readPage(ctx context.Context) error {
	room := r.limit - r.bytes
	rows := int(min(max(int64(room-room/8)/int64(cmp.Or(r.at.rowBytes, guessedRowBytes)), 1), r.end.Next-r.at.offset))
	seen, surplus := 0, 0
	for row, err := range r.Rows(ctx, r.at.pos, coldload.Bounds{Limit: rows}) {
		if err == nil && !r.full {
			err = r.add(&row)
		}
		if err != nil {
			return err
		}
		if seen++; r.full {
			if surplus += fetchedBytes(&row.Row); surplus > r.limit {
				break
			}
		}
	}
	if seen == 0 {
		return errNoRows
	}
	r.full = r.full || r.bytes > r.limit/2 && !r.end.Last.Less(r.at.pos)
	return nil
}

// add emits a row, or sets full.
func (r *partitionRead) add(row *coldload.ShardRow) error {
	size, n := fetchedBytes(&row.Row), r.out.Count
	if n == 0 {
		r.at.rowBytes = size
		size += batchAllowance
	}
	if r.full = r.bytes+size > r.limit && (n > 0 || !r.exempt); r.full {
		return nil
	}
	rec, numbered := topic.FromRow(row.Row)
	switch skipped := rec.Offset - r.at.offset; {
	case !numbered:
		rec.Offset = r.at.offset
	case rec.Offset < r.offset:
		return &coldload.ReadError{Stream: r.stream, At: posOf(row), Kind: coldload.ErrCorrupt, Detail: fmt.Sprintf("the row has offset %d, expected %d", rec.Offset, r.offset)}
	case skipped%topic.LossGap != 0:
		return r.missingBefore(rec.Offset, posOf(row))
	case skipped > 0 && n > 0: // a response has consecutive offsets
		r.full = true
		return nil
	}
	if rec.Offset == 0 {
		r.open.noteFirst(bookmark{pos: posOf(row)})
		r.out.Start = 0
	}
	r.emit(r.index, rec)
	r.out.Count, r.bytes, r.offset = n+1, r.bytes+size, rec.Offset+1
	r.at.offset, r.at.pos, r.at.rowBytes = r.offset, posOf(row).Next(), (r.bytes-batchAllowance)/(n+1)
	return nil
}
