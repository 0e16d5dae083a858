package broker

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/internal/streams/holes"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// streamOptions adapt streamRows to its caller.
type streamOptions struct {
	origin Origin // gives the rows their term
	shared bool   // the read may use sharedRefs
	probe  bool   // ErrNoStream requires that the disk has no row outside the range either

	published, borrow bool // see Range
}

// checkedRows is streamRows, and checks the range's token against the history.
func (e *epoch) checkedRows(ctx context.Context, stream string, r *Range, o streamOptions) iter.Seq2[Row, error] {
	o.published, o.borrow = r.Published, r.Borrow
	return coldload.Checked(e.streamRows(ctx, stream, r.From, r.bounds(), o), r.Token, func(tok segment.Token) error {
		return e.reader.Check(ctx, stream, tok)
	})
}

// streamRows reads from the bucket, then from the writer's disk. If segments are deleted in between,
// it goes back to the bucket for them.
func (e *epoch) streamRows(ctx context.Context, stream string, from segment.Pos, b coldload.Bounds, o streamOptions) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		r := &streamRead{
			epoch: e, streamOptions: o, stream: stream, next: from,
			bounds: b, minTime: b.MinTime(), maxTime: b.MaxTime(), yield: yield, gaps: b.Watcher.IfGaps(),
		}
		if from != (segment.Pos{}) {
			r.progress = atPosition
		}
		if err := r.run(ctx); err != nil && !r.done() {
			if errors.Is(err, ErrNoStream) && from != (segment.Pos{}) {
				err = r.explainAbsence(ctx, from, err)
			}
			if o.probe && r.mirroredRows == fromDisk && errors.Is(err, ErrNoStream) && cmp.Or(from, b.To) != (segment.Pos{}) {
				err = e.checkExists(ctx, stream)
			}
			if err != nil {
				yield(Row{}, err)
			}
		}
	}
}

// streamRead is one call of streamRows.
type streamRead struct {
	*epoch
	streamOptions
	minTime, maxTime int64 // of bounds
	delivered        int
	gaps             *records.Watcher // nil unless a row can stand for a gap

	stream string
	next   segment.Pos // the first position that has not been delivered
	bounds coldload.Bounds
	yield  func(Row, error) bool

	progress readProgress
	presence streamPresence
	// deleted is the bucket's error for a read from the start of a deleted stream. It is held back,
	// because rows appended since may be on the disk.
	deleted error

	// erased is the stream's erased rows in the writer's epoch. They were published before any plan of the read.
	erased erasure.Seqs

	publishedRows publishedSource
	mirroredRows  mirroredSource
}

// readProgress only advances.
type readProgress int

const (
	atStart    readProgress = iota // the read wants the first live row, wherever that is
	atPosition                     // the caller gave a position, or a row was delivered
	finished                       // the caller wants no more rows
)

// streamPresence is what a read has learned about its stream. It only advances.
type streamPresence int

const (
	notSeen     streamPresence = iota
	seenDeleted                // see streamRead.deleted
	seenLive                   // the catalog has the stream, or a row was delivered
)

// publishedSource is where a read gets the published rows that the writer's disk still has.
type publishedSource int

const (
	undecided  publishedSource = iota
	leftToDisk                 // the read of the bucket has skipped them
	bucketOnly                 // the disk has failed, or the read must not use it
)

// mirroredSource is where a read gets mirrored rows.
type mirroredSource int

const (
	fromMirror mirroredSource = iota
	fromDisk                  // this writer owns the shard
)

func (r *streamRead) done() bool { return r.progress == finished }

func (r *streamRead) run(ctx context.Context) error {
	if r.published {
		r.publishedRows = bucketOnly
		if err := r.readPublished(ctx); err != nil || r.done() {
			return err
		}
		return r.ifAbsent(nil)
	}
	end := r.localEnd(ctx)
	if err := r.loadErased(ctx); err != nil {
		return err
	}
	if r.Owns(r.ChainOf(r.stream)) {
		r.mirroredRows = fromDisk
	}
	for range MaxTurns {
		trims := trimFilter{catalog: r.catalog, liveAt: time.Now(), strict: true} // readPublished checks for trims
		if err := r.readPublished(ctx); err != nil || r.done() {
			return err
		}
		if r.writer == nil {
			return r.ifAbsent(nil)
		}
		if err := r.checkDisk(ctx, &trims); err != nil {
			return err
		}
		if err := r.enterEpoch(ctx); err != nil || r.done() {
			return err
		}
		err := r.readDisk(ctx, &trims)
		var notLocal *localtier.NotLocalError
		switch {
		case r.done():
			return nil
		case err != nil && r.publishedRows == leftToDisk && !errors.As(err, &notLocal):
			r.publishedRows = bucketOnly
		case errors.As(err, &notLocal):
			// Rows leave the disk only after they are absorbed, so the bucket now has all before First.
			if err := r.readPublished(ctx); err != nil || r.done() {
				return err
			}
			r.next = later(r.next, segment.Pos{Epoch: r.number, Seq: notLocal.First})
		case err == nil:
			return r.ifAbsent(nil)
		case r.peers != nil && Moved(err):
			r.mirroredRows = fromMirror
			// The shard may have been handed over during this read, which publishes its rows.
			published := r.publishedUpTo(ctx, r.ChainOf(r.stream), r.origin.termIn(r.number), end)
			if err := r.readBucket(ctx, r.bounds); err != nil || r.done() {
				return err
			}
			if !published {
				return err
			}
			return r.ifAbsent(err)
		case errors.Is(err, localtier.ErrNotOwner) && r.mirroredRows == fromDisk:
			r.mirroredRows = fromMirror
			if err := r.readMirrored(ctx); err != nil || r.done() {
				return err
			}
			return r.ifAbsent(err)
		case errors.Is(err, localtier.ErrNotOwner):
			return r.ifAbsent(err) // its owner may have it
		default:
			return err
		}
	}
	return errTooManyTurns
}

// loadErased prepares a read that may use the disk. The reader hides the bucket's rows itself.
func (r *streamRead) loadErased(ctx context.Context) (err error) {
	if r.writer != nil {
		r.erased, err = r.erasures.Of(ctx, r.ChainOf(r.stream), r.stream)
	}
	return err
}

// localEnd returns the next seq of the stream's shard if this writer serves it, and otherwise 0.
func (r *streamRead) localEnd(ctx context.Context) segment.Seq {
	if r.writer == nil || r.peers == nil {
		return 0
	}
	if _, next, err := r.writer.LocalShard(ctx, r.ChainOf(r.stream).Shard); err == nil {
		return next
	}
	return 0
}

// publishedUpTo reports whether the bucket has this writer's rows before end, which is 0 if the
// shard had already moved. After a takeover, other rows can have their positions.
func (b *Broker) publishedUpTo(ctx context.Context, chain segment.Chain, term segment.Term, end segment.Seq) bool {
	if end == 1 || end == 0 && term == 0 {
		return true
	}
	row, err := b.catalog.Chain(ctx, chain)
	if err != nil || term == 0 || row.Term == term {
		return err == nil && row.NextSeq >= end
	}
	if end == 0 {
		clean, err := stranded.CleanTerms(ctx, b.catalog, chain)
		return err == nil && slices.Contains(clean, term)
	}
	terms, err := b.catalog.Terms(ctx, chain)
	return err == nil && slices.ContainsFunc(terms, func(t catalog.TermRow) bool { return t.Term <= term && t.LastSeq+1 >= end })
}

// checkDisk makes the filter examine the disk's first rows if they may belong to a forgotten
// stream of this name. A read that has reached a row of the present stream is past those.
func (r *streamRead) checkDisk(ctx context.Context, trims *trimFilter) error {
	pastForgotten := r.progress != atStart && forgotten.IsResumed(r.next)
	if r.publishedRows == leftToDisk || pastForgotten {
		return nil
	}
	h, err := forgotten.Of(ctx, r.catalog, r.stream)
	if r.next.Less(h.End(r.stream)) {
		trims.liveAt, trims.fromStart = time.Time{}, true
	}
	return err
}

// explainAbsence reports a stream that may have been forgotten as deleted. Only a read from the
// first position gets this far, because it must not fail for a new stream.
func (r *streamRead) explainAbsence(ctx context.Context, from segment.Pos, absent error) error {
	h, err := forgotten.Of(ctx, r.catalog, r.stream)
	if end := h.End(r.stream); from.Less(end) {
		return &coldload.ReadError{Stream: r.stream, At: from, First: end, Kind: coldload.ErrDeleted, Err: forgotten.ErrGap}
	}
	return cmp.Or(err, absent)
}

// ifAbsent returns an error if neither the bucket nor the writer has the stream.
func (r *streamRead) ifAbsent(cause error) error {
	if r.presence == seenLive {
		return nil
	}
	return cmp.Or(r.deleted, cause, noStream(r.stream))
}

// enterEpoch moves a read from an earlier epoch to the stream's first live position in the
// writer's epoch, which the local files do not record.
func (r *streamRead) enterEpoch(ctx context.Context) error {
	if r.next.Epoch > r.number {
		_, err := r.shardsIn(ctx, r.next.Epoch) // fails if there is no such epoch
		return err
	}
	if r.next.Epoch == r.number {
		return nil
	}
	p, err := r.catalog.Plan(ctx, catalog.PlanRequest{Stream: r.stream, From: segment.Pos{Epoch: r.number, Seq: 1}, Limit: 1})
	if errors.Is(err, catalog.ErrNotFound) {
		return nil
	}
	if err == nil && r.next != (segment.Pos{}) && r.next.Less(p.LiveFrom) && !p.Stream.Last.Less(r.next) {
		// Rows were absorbed since the bucket was read, and may have expired already.
		err = r.readBucket(ctx, r.bounds)
	}
	// In an earlier epoch, rows after p.LiveFrom may have expired, which must not fail a read from the start.
	if r.next != (segment.Pos{}) || p.LiveFrom.Epoch >= r.number {
		r.next = later(r.next, p.LiveFrom)
	}
	return err
}

func (r *streamRead) readBucket(ctx context.Context, b coldload.Bounds) error {
	if b.To != (segment.Pos{}) && b.To.Less(r.next) {
		return nil
	}
	if r.mirroredRows == fromDisk {
		b.PublishedOnly = true
	}
	err := r.deliver(r.reader.RowsWithin(ctx, r.stream, r.next, b))
	if errors.Is(err, catalog.ErrNotFound) {
		return nil
	}
	if gap, ok := errors.AsType[*coldload.ReadError](err); ok && r.progress == atStart && errors.Is(err, forgotten.ErrGap) {
		r.next, b.Plan = gap.First, nil
		return r.readBucket(ctx, b)
	}
	if gone := (*coldload.ReadError)(nil); r.writer != nil && r.next == (segment.Pos{}) && errors.Is(err, coldload.ErrDeleted) && errors.As(err, &gone) {
		r.deleted, r.next, r.presence = err, gone.First, max(r.presence, seenDeleted)
		return nil
	}
	if err == nil && r.presence == notSeen {
		r.presence = seenLive
	}
	return err
}

func (r *streamRead) deliver(rows iter.Seq2[coldload.Row, error]) error {
	row := Row{ShardRow: coldload.ShardRow{Stream: r.stream}}
	for stored, err := range rows {
		row.Epoch, row.Row, row.ShardRow.Term, row.Term = stored.Epoch, stored.Row, stored.Term, stored.Term
		if row.Term == 0 {
			row.Term = r.origin.termIn(row.Epoch)
		}
		if err != nil || !r.emit(&row) {
			return err
		}
	}
	return nil
}

// emit yields a row unless it is outside the time range, and reports whether the read continues.
func (r *streamRead) emit(row *Row) bool {
	if r.minTime <= row.Time && row.Time <= r.maxTime {
		r.delivered++
		if !r.yield(*row, nil) || r.delivered == r.bounds.Limit {
			r.progress = finished
			return false
		}
	}
	r.next = segment.Pos{Epoch: row.Epoch, Seq: holes.LastSeq(r.gaps, row.Seq) + 1}
	r.progress, r.presence = atPosition, seenLive
	return true
}

// readDisk delivers the rest of the read from the writer, which has only its own epoch. It builds
// each row in place, because a chain of iterators would cost as much as reading the row.
func (r *streamRead) readDisk(ctx context.Context, trims *trimFilter) error {
	to := r.bounds.To
	if r.next.Epoch > r.number { // a reshard has begun, and all of this writer's rows precede the read
		return nil
	}
	if to != (segment.Pos{}) && (to.Epoch < r.number || to.Less(r.next)) {
		return nil
	}
	first, last := segment.Seq(0), segment.Seq(math.MaxUint64)
	if r.next.Epoch == r.number {
		first = r.next.Seq
	}
	if to.Epoch == r.number {
		last = to.Seq
	}
	row := Row{ShardRow: coldload.ShardRow{Stream: r.stream, Epoch: r.number}, Term: r.origin.termIn(r.number)}
	erased := r.erased.Filter()
	for stored, err := range r.localRows(ctx, first, last) {
		if err != nil {
			return err
		}
		// A row after a gap is stored among other streams' rows, which its holder should not retain.
		row.Owned, row.Row = !r.borrow && row.Seq != 0 && stored.Seq == row.Seq+1, stored
		if erased.Has(row.Seq) {
			continue
		}
		if live, err := trims.isLive(ctx, &row.ShardRow); err != nil || live && !r.emit(&row) {
			return err
		}
	}
	return nil
}

func (r *streamRead) localRows(ctx context.Context, from, to segment.Seq) iter.Seq2[segment.Row, error] {
	if r.borrow && r.bounds.Watcher == nil {
		return r.writer.ReadBorrowed(ctx, r.stream, from, to)
	}
	return r.writerRows(ctx, r.stream, from, to, r.bounds.Watcher)
}

// writerRows reads a stream from the writer's files for a watcher, which may be nil.
func (e *epoch) writerRows(ctx context.Context, stream string, from, to segment.Seq, w *records.Watcher) iter.Seq2[segment.Row, error] {
	if w == nil {
		return e.writer.Read(ctx, stream, from, to)
	}
	return e.writer.Topics().ReadWatched(ctx, stream, from, to, w)
}

// diskRows yields a stream's rows in the writer's files, including trimmed ones.
func (e *epoch) diskRows(ctx context.Context, stream string, from, to segment.Seq) iter.Seq2[coldload.ShardRow, error] {
	return func(yield func(coldload.ShardRow, error) bool) {
		for row, err := range e.writer.Read(ctx, stream, from, to) {
			if !yield(coldload.ShardRow{Stream: stream, Epoch: e.number, Row: row}, err) {
				return
			}
		}
	}
}
