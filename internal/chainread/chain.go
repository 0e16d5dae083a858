package chainread

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// chainSource finds the rows of all streams of a chain, or of a prefix, in seq order. It omits deleted rows.
type chainSource struct{ read *Read }

func (chainSource) finish(context.Context, error) error { return nil }

func (s chainSource) readBucket(ctx context.Context) error {
	if s.read.q.Cursor != nil {
		return s.read.scanForCursor(ctx, 0)
	}
	return s.scan(ctx, s.read.q.To.Seq)
}

func (s chainSource) readBefore(ctx context.Context, _ Log, first segment.Seq) error {
	r, last := s.read, first-1
	if r.q.Cursor != nil {
		return r.scanPublished(ctx, last)
	}
	if to := r.q.To.Seq; to != 0 {
		last = min(last, to)
	}
	if err := s.scan(ctx, last); err != nil {
		return err
	}
	r.passTo(0, first)
	return nil
}

// scan delivers the rows of the bucket and the mirror up to a seq; 0 is no bound.
func (s chainSource) scan(ctx context.Context, last segment.Seq) error {
	r := s.read
	if err := s.findStart(ctx); err != nil {
		return err
	}
	b := r.q.bounds()
	b.To.Seq, b.Limit, b.PublishedOnly = last, r.sourceLimit(), r.q.NoMirror
	if p := r.q.Prefix; p != nil {
		if b.Streams = p.Scan; p.Scan == nil {
			b.Streams = &scannedStreams{catalog: r.view.Catalog, selects: p.Has, seen: map[string]bool{}}
		}
	}
	err := refilling(b, func(b coldload.Bounds) (int, error) {
		if last != 0 && r.next.Seq > last {
			return 0, nil
		}
		return s.deliver(ctx, r.termIn(r.chain.Epoch), last, r.view.Bucket.ScanWithin(ctx, r.chain, r.next.Seq, b))
	})
	// A scan yields all rows before an accepted loss, and reports it even if it follows them.
	if lost, ok := errors.AsType[*coldload.ScanError](err); ok && lost.Accepted() && last != 0 && lost.At > last {
		return nil
	}
	return err
}

// findStart resolves a start at the first live row.
func (s chainSource) findStart(ctx context.Context) error {
	r := s.read
	if r.next.Seq != 0 {
		return nil
	}
	row, err := r.view.Catalog.Chain(ctx, r.chain)
	if err != nil {
		return fmt.Errorf("read chain %s: %w", r.chain, err)
	}
	r.next.Seq = row.WatermarkSeq + 1
	return nil
}

// deliver gives a term to the rows that have none, and returns how many it has offered. With last 0, there is no bound.
func (s chainSource) deliver(ctx context.Context, term segment.Term, last segment.Seq, rows iter.Seq2[coldload.ShardRow, error]) (count int, err error) {
	var row Row // reused, because copying a struct whose small fields were just set stalls the processor
	for row.ShardRow, err = range rows {
		if err != nil {
			return count, err
		}
		if last != 0 && row.Seq > last {
			break
		}
		if own := cmp.Or(row.ShardRow.Term, term); row.Term != own {
			row.Term = own
		}
		count++
		if err := s.read.offer(ctx, &row); err != nil {
			return count, err
		}
	}
	return count, nil
}

func (s chainSource) readDisk(ctx context.Context, log Log) error {
	r := s.read
	if err := s.findStart(ctx); err != nil {
		return err
	}
	if r.q.Prefix == nil {
		if to := r.q.To.Seq; to != 0 && r.next.Seq > to {
			return nil
		}
		return s.deliverDisk(ctx, log, r.q.To.Seq, time.Time{})
	}
	if r.q.Cursor != nil {
		if _, _, err := log.Span(ctx); err != nil { // the check below needs an owner that is serving
			return err
		}
		if err := r.continueIn(ctx, log.Term); err != nil {
			return err
		}
	}
	end, liveAt, err := s.awaitSelected(ctx, log, r.ownerWait())
	if err != nil {
		return err
	}
	if err := s.deliverSelected(ctx, log, end, liveAt); err != nil {
		return err
	}
	return s.checkStillOwned(log) // otherwise the next round finds out whether those rows have survived
}

func (s chainSource) checkStillOwned(log Log) error {
	if s.read.view.LogOf(log.Chain).Term != log.Term {
		return &localtier.NotOwnerError{Shard: log.Chain.Shard}
	}
	return nil
}

// awaitSelected passes the rows of other streams by the log's index, until there are selected rows
// before end or the time is up. liveAt is a time at which none of those rows was trimmed, or zero.
func (s chainSource) awaitSelected(ctx context.Context, log Log, wait time.Duration) (end segment.Seq, liveAt time.Time, _ error) {
	r := s.read
	waiting, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for {
		ends, next, err := log.Disk.StreamEnds(ctx, log.Chain.Shard, r.next.Seq)
		if err != nil {
			return 0, liveAt, err
		}
		if err := s.checkStillOwned(log); err != nil { // the index may be that of a later term
			return 0, liveAt, err
		}
		for stream := range ends {
			if r.q.Prefix.Has(stream) {
				return next, liveAt, nil
			}
		}
		r.passTo(log.Term, next)
		if waiting.Err() != nil {
			return r.next.Seq, liveAt, context.Cause(ctx)
		}
		if err := log.Disk.Await(waiting, log.Chain.Shard, r.next.Seq); err != nil && waiting.Err() == nil {
			return 0, liveAt, err
		}
		liveAt = time.Now() // only a published row can be trimmed, so one that is read at once is live
	}
}

// deliverSelected takes the results of awaitSelected.
func (s chainSource) deliverSelected(ctx context.Context, log Log, end segment.Seq, liveAt time.Time) error {
	if end <= s.read.next.Seq {
		return nil
	}
	if err := s.deliverDisk(ctx, log, end-1, liveAt); err != nil {
		return err
	}
	s.read.passTo(log.Term, end)
	return nil
}

// deliverDisk reads up to a seq; 0 is no bound.
func (s chainSource) deliverDisk(ctx context.Context, log Log, last segment.Seq, liveAt time.Time) error {
	r := s.read
	r.refreshOutcomes()
	rows := log.Rows(ctx, "", r.next.Seq, last)
	if p := r.q.Prefix; p != nil { // the trims of other streams need no lookup
		all := rows
		rows = func(yield func(coldload.ShardRow, error) bool) {
			for row, err := range all {
				if omitted := err == nil && !p.Has(row.Stream); !omitted && !yield(row, err) {
					return
				}
			}
		}
	}
	trims := r.view.NewTrimFilter(r.chain)
	trims.LiveAt = liveAt
	_, err := s.deliver(ctx, log.Term, last, trims.Apply(ctx, rows))
	return err
}

// scannedStreams is the selection.Streams of one scan. The scan verifies that the refs of the streams in
// Each have no hole. Those are the streams that it has met, instead of all streams of the prefix.
type scannedStreams struct {
	catalog catalog.Catalog
	selects func(stream string) bool
	seen    map[string]bool // nil once they are verified
}

func (s *scannedStreams) Has(stream string) bool {
	selected := s.selects(stream)
	if selected && s.seen != nil {
		s.seen[stream] = true
	}
	return selected
}

func (s *scannedStreams) Each(ctx context.Context, f func(*catalog.Stream)) error {
	names := slices.Sorted(maps.Keys(s.seen))
	s.seen = nil
	for page := range slices.Chunk(names, catalog.MaxPage) {
		streams, err := s.catalog.FindStreams(ctx, page)
		if err != nil {
			return err
		}
		for i := range streams {
			f(&streams[i])
		}
	}
	return nil
}

func (*scannedStreams) Advance(string, segment.Pos, segment.Seq) error { return nil }
