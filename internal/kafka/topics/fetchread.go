package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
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

func isOffsetRange(err error) bool { return errors.Is(err, ErrOffsetRange) }

// progress is how far a fetch is in one partition.
type progress struct {
	Fetched
	offset int64 // the next one that the consumer needs
	limit  int   // on bytes
	exempt bool  // its first record may exceed the limit
	bytes  int
	// endMoves means that End will advance without a signal; see topic.Begins.Withheld.
	endMoves bool

	lacks records.Codec // see FetchRequest
	batch batchKind     // of the last record
}

// batchKind is what the records of one batch in a response share.
type batchKind struct {
	appendTime int64 // 0 if they have none
	codec      records.Codec
	packed     bool
	era        int
}

// sizeOf returns what the next row adds to the response.
func (p *progress) sizeOf(row *segment.Row, rec *topic.Record) int {
	previous := p.batch
	if p.batch = (batchKind{codec: rec.Codec, era: rec.Era()}); rec.AppendTime {
		p.batch.appendTime = cmp.Or(rec.Distant, row.Time)
	}
	if p.Count > 0 && p.batch != previous { // it starts a batch
		return fetchedBytes(row) + batchAllowance
	}
	return fetchedBytes(row)
}

func (p *progress) fits(size int) bool {
	return p.Count == 0 && p.exempt || max(p.bytes, batchAllowance)+size <= p.limit
}

func (p *progress) advance(rec *topic.Record, size int) {
	p.Count, p.bytes, p.offset = p.Count+recordsIn(rec), max(p.bytes, batchAllowance)+size, offsetAfter(rec)
}

// partitionRead is one round of a fetch in one partition.
type partitionRead struct {
	*Service
	progress
	account *access.Account // of the caller, or nil
	open    *partition
	emit    func(_ topic.Record, _ segment.Pos, size int) (taken bool)
	// crowded means that no more reads can be detached. One that needs the bucket is then postponed.
	crowded, postponed bool
	endOnly            bool       // it only loads the partition's end
	mark               forgetMark // from before it began

	partitionView
	at bookmark
}

// run adds the visible rows that fit.
func (r *partitionRead) run(ctx context.Context) (err error) {
	if r.partitionView, err = r.open.view(ctx); err != nil || r.endOnly {
		return err
	}
	if err := r.checkSameTopic(ctx, r.open); err != nil {
		return err
	}
	if r.End, r.endMoves = r.end.Next, r.withheld; r.offset > r.End {
		return r.checkUnpublished(ctx)
	}
	if r.postponed = r.crowded && r.offset < r.End && !r.endsOnDisk(ctx, r.open.log); r.postponed {
		return nil
	}
	return r.open.unlessLost(readKey{at: r.offset}, func() error {
		switch err := r.readAcrossGaps(ctx); {
		case r.Count == 0 && Unreadable(err): // rows that a failover took out of the catalog can look lost
			return cmp.Or(r.open.log.CheckUploads(ctx), r.checkImportedStart(ctx), err)
		case err == nil || r.Count == 0:
			return err
		}
		r.More = true // the error belongs to a later offset
		return nil
	})
}

// checkSameTopic fails if a view of a partition may show its deletion, or a later topic of the same name.
func (s *Service) checkSameTopic(ctx context.Context, p *partition) error {
	if !p.closed.Load() {
		return nil
	}
	rec, err := s.Definition(ctx, p.topic)
	if err == nil && (rec.Deleting || rec.ID != p.record.Load().ID) {
		return noTopic(p.topic)
	}
	return err
}

// checkUnpublished accepts an offset beyond the visible end if the log has reached it, because
// acks=1 returns such offsets. During an import it accepts any, because the source may have reached it.
func (r *partitionRead) checkUnpublished(ctx context.Context) error {
	// The end can be from before the import ended, when lost rows were still to be copied again.
	if r.open.record.Load().copying() || r.offset <= r.end.RefillTo {
		return nil
	}
	next, err := r.open.log.Topics().NextOffset(ctx, r.stream)
	if err != nil {
		return err
	}
	if r.offset <= next {
		return nil
	}
	return cmp.Or(r.confirmLeader(ctx), r.outOfRange(r.offset))
}

func (r *partitionRead) readAcrossGaps(ctx context.Context) error {
	requested := r.offset
	err := r.readVisible(ctx)
	if r.Count == 0 && isOffsetRange(err) {
		// Rows that a failover took out of the catalog look deleted, until the writer registers them again.
		reread := func() {
			if r.Count == 0 {
				err = r.readVisible(ctx)
			}
		}
		if failed := r.open.log.WithUploadedRows(ctx, reread); failed != nil {
			return failed
		}
	}
	if r.Count == 0 && isOffsetRange(err) && r.end.MayHaveGap(r.offset) {
		if err = r.skipLeadingGap(ctx); err == nil {
			err = r.readVisible(ctx)
		}
	}
	if err != nil || r.Count > 0 || r.More || requested == r.end.Next {
		return err
	}
	return r.skipTrailingGap()
}

// readVisible reads from an offset that is not beyond the end.
func (r *partitionRead) readVisible(ctx context.Context) error {
	if r.offset < max(r.open.knownFirst().offset, 0) {
		return r.outOfRange(r.offset)
	}
	at, known := r.open.bookmarkFor(r.offset)
	if r.at = at; r.offset == r.end.Next || known && r.end.Last.Less(at.pos) {
		return nil
	}
	if r.More = !r.exempt && r.limit <= r.bytes+batchAllowance; r.More {
		return nil
	}
	release, err := r.broker.AdmitReadFor(ctx, r.account)
	if err != nil {
		return err
	}
	defer release()
	if !known {
		return r.seekAndRead(ctx)
	}
	switch err = r.read(ctx); {
	case r.Count > 0:
	case overtaken(err), errors.Is(err, errNoRows): // the bookmark can be in deleted rows of other streams
		return r.seekAndRead(ctx)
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
	if r.at, found, err = r.seekInGap(ctx); !found && (err == nil || overtaken(err) || Unreadable(err)) {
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
	if err := r.CheckVerified(ctx, r.at.pos); err != nil {
		return err
	}
	from := r.at.rowOffset()
	err := r.crossLoss(ctx, r.readAhead(ctx))
	for err == nil && !r.More && !r.end.Last.Less(r.at.pos) {
		err = r.crossLoss(ctx, r.readPage(ctx))
	}
	if r.at.rowOffset() > from || r.More {
		r.at.left, r.at.behind = time.Now(), r.More
		r.open.remember(r.offset, r.at)
	}
	return err
}

// readPage reads as many rows as are expected to fit. A read that reaches its row limit leaves its
// last chunk in the reader's cache for the next one, so it aims low and reads a few surplus rows.
func (r *partitionRead) readPage(ctx context.Context) error {
	room := r.limit - r.bytes
	rows := int(min(max(int64(room-room/8)/int64(cmp.Or(r.at.rowBytes, guessedRowBytes)), 1), r.end.Next-r.at.offset))
	seen, surplus, watcher := 0, 0, &records.Watcher{Gaps: true, WholeSparse: true}
	pageEnd := r.at.rowOffset() + int64(rows)
	for row, err := range r.Rows(ctx, r.at.pos, coldload.Bounds{Limit: rows, Watcher: watcher}) {
		if err == nil && !r.More {
			err = r.add(&row, &watcher.Origin)
		}
		if err != nil {
			return err
		}
		seen++
		// A sparse frame is one row to the read, which would pass its limit. It caches such a chunk wherever it ends.
		if pageDone := r.More || r.offset >= pageEnd; pageDone && watcher.Sparse {
			break
		}
		if r.More {
			if surplus += fetchedBytes(&row.Row); surplus > r.limit {
				break
			}
		}
	}
	if seen == 0 {
		return errNoRows
	}
	r.More = r.More || r.bytes > r.limit/2 && !r.end.Last.Less(r.at.pos)
	return nil
}

// recordAt returns a row's record, or the packed batch that it starts. o may describe an earlier frame.
func (r *partitionRead) recordAt(row *segment.Row, o *records.Origin) (rec topic.Record, numbered bool, size int) {
	seq := uint64(row.Seq)
	if o.Data != nil && seq == o.First {
		return wholeBatch(&o.Packed), true, r.sizeOfBatch(&o.Packed)
	}
	if rec, numbered = topic.FromRow(*row); o.First <= seq && seq <= o.Last {
		rec.Codec = o.Codec
	}
	return rec, numbered, r.sizeOf(row, &rec)
}

// add emits a row, or sets More.
func (r *partitionRead) add(row *coldload.ShardRow, o *records.Origin) error {
	if o.Gap {
		return r.passCleaned(row, o)
	}
	if (r.Count > 0 || r.at.cleaned > 0) && row.Pos().Less(r.at.pos) { // it went with its batch or gap
		return nil
	}
	rec, numbered, size := r.recordAt(&row.Row, o)
	n := r.Count
	if n == 0 {
		r.at.rowBytes = max(size/recordsIn(&rec), 1)
	}
	if r.More = !r.fits(size); r.More {
		return nil
	}
	switch skipped := rec.Offset - r.at.rowOffset(); {
	case !numbered:
		rec.Offset = r.at.rowOffset()
	case rec.Offset < r.offset:
		return &coldload.ReadError{Stream: r.stream, At: row.Pos(), Kind: coldload.ErrCorrupt, Detail: fmt.Sprintf("the row has offset %d, expected %d", rec.Offset, r.offset)}
	case !r.end.OnlyGaps(r.at.rowOffset(), rec.Offset):
		return r.missingBefore(rec.Offset, row.Pos())
	case skipped > 0 && n > 0: // a response does not cross a loss
		r.More = true
		return nil
	}
	if rec.Offset == 0 {
		r.open.noteFirst(bookmark{pos: row.Pos()})
	}
	if r.More = !r.emit(rec, row.Pos(), size); r.More {
		return nil
	}
	r.advance(&rec, size)
	last := row.Seq
	if rec.Packed != nil {
		last = segment.Seq(o.Last)
	}
	r.at.cleaned = 0
	r.at.offset, r.at.pos, r.at.rowBytes = r.offset, segment.Pos{Epoch: row.Epoch, Seq: last + 1}, max((r.bytes-batchAllowance)/r.Count, 1)
	return nil
}
