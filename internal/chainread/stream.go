package chainread

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"math"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// streamSource finds the rows of one stream, in all epochs. A trim of a row that it has yet to deliver is an error.
type streamSource struct {
	read *Read
	view *View
	name string

	// log is this process's log while the read uses it. Its disk then also has the mirrored rows.
	log Log
	// erased is the stream's erased rows in the log. They were published before any plan of the read.
	erased        erasure.Seqs
	publishedRows publishedSource
	sharedRead    bool // see readShared

	found bool // the catalog has the stream with live rows
	// deleted is the bucket's error for a read from the start of a deleted stream. It is held back,
	// because an owner may have rows that were appended since.
	deleted error
}

// publishedSource is where a read gets the published rows that the writer's disk still has.
type publishedSource int

const (
	undecided  publishedSource = iota
	leftToDisk                 // the read of the bucket has skipped them
	bucketOnly                 // the disk has failed
)

func (s *streamSource) bounds() coldload.Bounds {
	b := s.read.q.bounds()
	b.Limit = s.read.sourceLimit()
	return b
}

func (s *streamSource) readBucket(ctx context.Context) error {
	s.log = Log{}
	return s.readPublished(ctx)
}

func (s *streamSource) readBefore(ctx context.Context, log Log, first segment.Seq) error {
	if err := s.readPublished(ctx); err != nil {
		return err
	}
	s.read.next = segment.Later(s.read.next, log.pos(first))
	return nil
}

func (s *streamSource) readDisk(ctx context.Context, log Log) (err error) {
	s.log = log
	if s.erased, err = s.view.Erasures.Of(ctx, log.Chain, s.name); err != nil {
		return err
	}
	trims := s.view.NewTrimFilter(log.Chain)
	trims.LiveAt, trims.Strict = time.Now(), true // readPublished checks for trims
	if err := s.readPublished(ctx); err != nil {
		return err
	}
	if err := s.checkDisk(ctx, trims); err != nil {
		return err
	}
	if err := s.enterEpoch(ctx); err != nil {
		return err
	}
	err = s.deliverDisk(ctx, trims)
	if diskFailed := err != nil && !s.read.interrupted && !hasLeftDisk(err); diskFailed && s.publishedRows == leftToDisk {
		s.publishedRows = bucketOnly
		return s.readDisk(ctx, log)
	}
	return err
}

// checkDisk makes the filter examine the disk's first rows if they may belong to a forgotten
// stream of this name. A read that has reached a row of the present stream is past those.
func (s *streamSource) checkDisk(ctx context.Context, trims *TrimFilter) error {
	next := s.read.next
	pastForgotten := !s.read.atStart() && forgotten.IsResumed(next)
	if s.publishedRows == leftToDisk || pastForgotten {
		return nil
	}
	h, err := forgotten.Of(ctx, s.view.Catalog, s.name)
	if next.Less(h.End(s.name)) {
		trims.LiveAt, trims.FromStart = time.Time{}, true
	}
	return err
}

// enterEpoch moves a read from an earlier epoch to the stream's first live position in the
// log's epoch, which the local files do not record.
func (s *streamSource) enterEpoch(ctx context.Context) error {
	r, epoch := s.read, s.log.Chain.Epoch
	if r.next.Epoch >= epoch {
		return nil
	}
	p, err := s.view.Catalog.Plan(ctx, catalog.PlanRequest{Stream: s.name, From: s.log.pos(1), Limit: 1})
	if errors.Is(err, catalog.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	hasPosition := r.next != segment.Pos{}
	if hasPosition && r.next.Less(p.LiveFrom) && !p.Stream.Last.Less(r.next) {
		// Rows were absorbed since the bucket was read, and may have expired already.
		if err := s.readRefs(ctx, s.bounds()); err != nil {
			return err
		}
	}
	// In an earlier epoch, rows after p.LiveFrom may have expired, which must not fail a read from the start.
	if hasPosition || p.LiveFrom.Epoch >= epoch {
		r.next = segment.Later(r.next, p.LiveFrom)
	}
	return nil
}

// readRefs delivers the rows of the bucket, and the mirrored ones unless the disk has those.
func (s *streamSource) readRefs(ctx context.Context, b coldload.Bounds) error {
	r := s.read
	b.PublishedOnly = s.log.Exists() || r.q.NoMirror
	err := refilling(b, func(b coldload.Bounds) (int, error) {
		if b.To != (segment.Pos{}) && b.To.Less(r.next) {
			return 0, errPastEnd
		}
		return s.deliver(ctx, s.view.Bucket.RowsWithin(ctx, s.name, r.next, b))
	})
	gone, _ := errors.AsType[*coldload.ReadError](err)
	switch {
	case r.interrupted:
		return err
	case errors.Is(err, errPastEnd), errors.Is(err, catalog.ErrNotFound) && !r.q.wasListed:
		return nil
	case gone != nil && s.read.atStart() && errors.Is(err, forgotten.ErrGap):
		r.next, b.Plan = gone.First, nil
		return s.readRefs(ctx, b)
	case gone != nil && r.next == segment.Pos{} && errors.Is(err, coldload.ErrDeleted):
		s.deleted, r.next = err, gone.First
		return nil
	}
	s.found = s.found || err == nil && s.deleted == nil
	return err
}

// errPastEnd means that a part of a read has no position left, and so shows nothing about the stream.
var errPastEnd = errors.New("the read is past its end")

// deliver returns how many rows it has offered.
func (s *streamSource) deliver(ctx context.Context, rows iter.Seq2[coldload.Row, error]) (count int, _ error) {
	row := Row{ShardRow: coldload.ShardRow{Stream: s.name}}
	var term segment.Term
	for stored, err := range rows {
		if err != nil {
			return count, err
		}
		if stored.Epoch != row.Epoch {
			term = s.read.termIn(stored.Epoch)
		}
		row.Epoch, row.Row, row.ShardRow.Term, row.Term = stored.Epoch, stored.Row, stored.Term, cmp.Or(stored.Term, term)
		count++
		if err := s.read.offer(ctx, &row); err != nil {
			return count, err
		}
	}
	return count, nil
}

// seqsInEpoch returns the rest of the read in the view's epoch. Both seqs are inclusive.
func (s *streamSource) seqsInEpoch() (first, last segment.Seq, ok bool) {
	epoch, next, to := s.view.Epoch, s.read.next, s.read.q.To
	startsLater := next.Epoch > epoch // a reshard has begun
	endsEarlier := to != segment.Pos{} && (to.Epoch < epoch || to.Less(next))
	if next.Epoch == epoch {
		first = next.Seq
	}
	if last = math.MaxUint64; to.Epoch == epoch {
		last = to.Seq
	}
	return first, last, !startsLater && !endsEarlier
}

// deliverDisk builds each row in place, because a chain of iterators would cost as much as reading the row.
func (s *streamSource) deliverDisk(ctx context.Context, trims *TrimFilter) error {
	first, last, ok := s.seqsInEpoch()
	if !ok {
		return nil
	}
	q := &s.read.q
	borrow := q.Borrow || q.Filter != nil
	rows := s.log.watchedRows(ctx, s.name, first, last, q.Watcher)
	if borrow && q.Watcher == nil {
		rows = s.log.Disk.ReadBorrowed(ctx, s.name, first, last)
	}
	row := Row{ShardRow: coldload.ShardRow{Stream: s.name, Epoch: s.log.Chain.Epoch}, Term: s.log.Term}
	erased := s.erased.Filter()
	for stored, err := range rows {
		if err != nil {
			return err
		}
		// A row after a gap is stored among other streams' rows, which its holder should not retain.
		row.Owned, row.Row = !borrow && row.Seq != 0 && stored.Seq == row.Seq+1, stored
		if erased.Has(row.Seq) {
			continue
		}
		live, err := trims.isLive(ctx, &row.ShardRow)
		if live {
			err = s.read.offer(ctx, &row)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// finish returns an error if neither the bucket nor the writer has the stream.
func (s *streamSource) finish(ctx context.Context, moved error) error {
	r := s.read
	usesWriter := s.view.Disk != nil && !r.q.Published
	if usesWriter && r.next.Epoch > s.view.Epoch {
		if _, err := s.view.ShardsIn(ctx, r.next.Epoch); err != nil { // there is no such epoch
			return err
		}
	}
	if s.found || r.advanced {
		return nil
	}
	if err := cmp.Or(s.deleted, moved); err != nil {
		return err
	}
	if usesWriter && !s.log.Exists() {
		if err := s.referral(ctx); err != nil {
			return err
		}
	}
	return s.explainAbsence(ctx)
}

// referral returns the writer's error that names the shard's owner, which has the last word on whether a stream exists.
func (s *streamSource) referral(ctx context.Context) error {
	first, last, ok := s.seqsInEpoch()
	if !ok {
		return nil
	}
	for _, err := range s.view.Disk.Read(ctx, s.name, first, last) {
		return err
	}
	return nil
}

// explainAbsence reports a stream that may have been forgotten as deleted. Only a read from the
// first position gets this far, because it must not fail for a new stream.
func (s *streamSource) explainAbsence(ctx context.Context) error {
	q := &s.read.q
	if q.From != (segment.Pos{}) {
		h, err := forgotten.Of(ctx, s.view.Catalog, s.name)
		if err != nil {
			return err
		}
		if end := h.End(s.name); q.From.Less(end) {
			return &coldload.ReadError{Stream: s.name, At: q.From, First: end, Kind: coldload.ErrDeleted, Err: forgotten.ErrGap}
		}
	}
	mayHaveOtherRows := s.log.Exists() && cmp.Or(q.From, q.To) != segment.Pos{}
	if mayHaveOtherRows && !q.Local {
		return s.view.CheckExists(ctx, s.name)
	}
	return NoStream(s.name)
}

// CheckExists returns ErrNoStream if a stream has no row in the bucket or on this disk.
func (v *View) CheckExists(ctx context.Context, stream string) error {
	for _, err := range v.Rows(ctx, Query{Stream: stream, Range: Range{Limit: 1}, Local: true, Raw: true}) {
		if !errors.Is(err, localtier.ErrNotOwner) {
			return err
		}
	}
	return NoStream(stream)
}
