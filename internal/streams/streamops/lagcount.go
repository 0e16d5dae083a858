package streamops

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// A measurement starts no download beyond these. It caches the results, so the next one continues.
	lagReads, lagBytes, lagReadTime = 1000, 128 << 20, 5 * time.Second
	// maxCountBytes is the size of the largest ref that is downloaded only to locate a consumer in it.
	maxCountBytes = 4 << 20
	// stalledAfter is longer than the usual interval between a consumer's commits.
	stalledAfter = 20 * time.Second
)

// span is a ref's rows, or a run of rows with consecutive seqs and offsets in one transaction.
type span struct {
	first, last  segment.Pos
	rows         int64
	offset, next int64 // of the first row and after the last; next is 0 if a run has none
	transaction  txn.Number

	ref     *catalog.Ref // nil for a run
	live    segment.Pos  // the ref's earlier rows do not count
	guessed bool         // its offsets may be wrong
}

func (s *span) dense() bool { return s.rows == int64(s.last.Seq-s.first.Seq+1) }

func appendRow(runs []span, epoch segment.Epoch, row segment.Row) []span {
	at := segment.Pos{Epoch: epoch, Seq: row.Seq}
	s := span{first: at, last: at, rows: 1}
	if r, numbered := topic.FromRow(row); numbered {
		s.offset, s.next, s.transaction = r.Offset, r.Offset+1, txn.Number(r.Transaction)
	}
	if n := len(runs); n > 0 {
		if run := &runs[n-1]; run.last.Next() == at && run.next == s.offset && (run.next == 0) == (s.next == 0) && run.transaction == s.transaction {
			run.last, run.next, run.rows = at, s.next, run.rows+1
			return runs
		}
	}
	return append(runs, s)
}

// Tail is a stream's rows that were not published before its refs were listed.
type Tail struct {
	Failed bool // some could not be read
	runs   []span
	live   segment.Pos // earlier rows have been published since
}

// Add takes the rows in order.
func (t *Tail) Add(epoch segment.Epoch, row segment.Row) { t.runs = appendRow(t.runs, epoch, row) }

func (b *Backlog) addRefs(p *catalog.Plan) {
	for i := range p.Refs {
		r := &p.Refs[i]
		s := span{first: r.FirstPos(), last: r.LastPos(), rows: int64(r.Rows), ref: r, live: p.LiveIn(r.Epoch)}
		if n := len(b.spans); n > 0 { // compaction can merge refs between two pages
			s.live = segment.Later(s.live, b.spans[n-1].last.Next())
		}
		b.spans = append(b.spans, s)
	}
	b.Tail.live = p.Stream.Last.Next()
}

// numberRefs gives the refs their offsets by counting back from the end. It returns a position at or
// before the slowest group, or zero if no ref reaches that far.
func (b *Backlog) numberRefs() (start segment.Pos) {
	if len(b.spans) == 0 {
		if runs := b.Tail.runs; len(runs) > 0 && runs[0].offset <= b.slowest().Offset && !runs[0].first.Less(b.Tail.live) {
			return runs[0].first
		}
		return start
	}
	last, slowest := b.spans[len(b.spans)-1].last, b.slowest().Offset
	next, guessed, losses := b.End.Next, last != b.End.Last, b.losses
	if i := slices.IndexFunc(b.Tail.runs, func(r span) bool { return !r.last.Less(last) }); guessed && i >= 0 {
		run := &b.Tail.runs[i]
		if next, guessed = run.offset, false; !last.Less(run.first) {
			next += int64(last.Seq-run.first.Seq) + 1
		}
	}
	skipGapsAfter := func(at segment.Pos) {
		for ; len(losses) > 0 && at.Less(losses[len(losses)-1].At) && next >= topic.LossGap; losses = losses[:len(losses)-1] {
			next -= topic.LossGap
		}
	}
	for i := len(b.spans) - 1; i >= 0; i-- {
		s := &b.spans[i]
		skipGapsAfter(s.last)
		s.next, s.guessed = next, guessed || s.last != last
		skipGapsAfter(s.first)
		next, last, guessed = next-s.rows, s.ref.PrevLast, s.guessed || s.rows == 0
		if s.offset = next; next <= slowest {
			start = segment.Later(start, s.first)
		}
	}
	return start
}

// unread counts a span's rows from a place on. Only the object shows which seqs of a sparse ref
// are the stream's, and where a gap in its offsets is.
func (s *span) unread(at Place, byOffset bool) (n int64, exact bool) {
	if s.last.Less(at.Next) || byOffset && at.Offset >= s.next {
		return 0, true
	}
	n, exact = s.rows, !s.guessed
	if s.first.Less(at.Next) {
		share := float64(s.last.Seq-at.Next.Seq+1) / float64(s.last.Seq-s.first.Seq+1)
		n, exact = max(1, int64(math.Round(share*float64(s.rows)))), exact && s.dense()
	}
	if byOffset && at.Offset > s.offset {
		n, exact = min(n, max(1, (s.next-at.Offset)%topic.LossGap)), exact && s.next-s.offset == s.rows
	}
	return n, exact
}

// count returns a consumer's lag without its age.
func (x *Measurement) count(ctx context.Context, b *Backlog, consumer Place) Lag {
	lag, byOffset := Lag{Estimated: b.Tail.Failed}, b.End != nil
	bound, unresolved := x.unresolved[b.Stream]
	if x.unlisted && x.prefix.Has(b.Stream) {
		bound, unresolved = segment.Pos{}, true
	}
	for i := range b.spans {
		s := &b.spans[i]
		at := Place{segment.Later(consumer.Next, s.live), consumer.Offset}
		n, exact := s.unread(at, byOffset)
		if n == 0 || s.ref.Kind == catalog.RefLost {
			continue
		}
		erased, err := x.m.erasures.OfRef(ctx, s.ref)
		lag.Estimated = lag.Estimated || err != nil
		first, cleaned, hidden := lag.Records == 0, s.ref.Codec.HasGaps() || erased.Overlaps(s.ref.First, s.ref.Last), unresolved && bound.Less(s.last)
		// A slot has one arrival time, and the rows of a void transaction can be anywhere.
		undated := first && (n < s.rows && !s.dense() && s.ref.Kind != catalog.RefSlot || x.unresolved != nil && x.prefix.Has(b.Stream))
		// A stalled consumer must not cause a download for each new slot.
		wanted := cleaned || hidden && (first || x.effort == ReadAlways) || (!exact || undated) && s.ref.Stored <= maxCountBytes
		if runs := x.runsOf(ctx, s, consumer, erased, wanted); runs != nil && (!byOffset || len(runs) == 0 || runs[0].next > 0) {
			x.addRuns(&lag, b, runs, at)
			continue
		}
		switch { // where the first row is uncertain, the age is a lower bound
		case !first:
		case !exact || cleaned || hidden:
			lag.oldest = s.last
		case n == s.rows:
			lag.oldest = s.first
		default:
			lag.oldest = segment.Pos{Epoch: s.last.Epoch, Seq: s.last.Seq - segment.Seq(n-1)}
		}
		n = max(withoutHoles(s.ref, n), 1)
		lag.Records, lag.Estimated = lag.Records+n, lag.Estimated || !exact || cleaned || hidden
	}
	published := lag.Records
	x.addRuns(&lag, b, b.Tail.runs, Place{segment.Later(consumer.Next, b.Tail.live), consumer.Offset})
	lag.unpublished = published == 0 && lag.oldest != segment.Pos{}
	return lag
}

func (x *Measurement) addRuns(lag *Lag, b *Backlog, runs []span, at Place) {
	partition := x.prefix.Has(b.Stream)
	for i := range runs {
		run, outcome := &runs[i], txn.Committed
		if partition {
			outcome = x.view.Of(run.transaction)
		}
		n, _ := run.unread(at, b.End != nil)
		oldest := segment.Pos{Epoch: run.last.Epoch, Seq: run.last.Seq + 1 - segment.Seq(n)}
		if b.End != nil { // groups cannot fetch rows that only the disk has
			n -= max(run.next-b.End.Next, 0)
		}
		if n <= 0 || outcome.Hidden() {
			continue
		}
		if lag.Records == 0 && outcome != txn.Open {
			lag.oldest = oldest
		}
		lag.Records += n
	}
}

// runsOf returns a ref's remaining rows, or nil if they are neither cached nor downloaded. Consumers
// share those of a small ref. Of a large one, it omits what the consumer has read.
func (x *Measurement) runsOf(ctx context.Context, s *span, consumer Place, erased erasure.Seqs, download bool) []span {
	if x.effort == ReadNever {
		return nil
	}
	ref, cache := s.ref, &x.m.lag
	key := runsKey{object: ref.Key, stream: ref.Stream, first: s.first, last: ref.Last, erased: erased.Count()}
	if s.rows > fewRuns && (s.first.Less(consumer.Next) || consumer.Offset > s.offset) {
		key.first, key.offset = segment.Later(s.first, consumer.Next), consumer.Offset
	}
	runs, tried := cache.runs.get(key)
	if runs != nil || !download {
		return runs
	}
	if x.effort == ReadStalled {
		cacheFull := cache.runs.size() >= cache.runs.limit
		if tried || cacheFull || cache.seenFor(ref.Stream, consumer) < stalledAfter {
			return nil
		}
	}
	if time.Since(x.began) > lagReadTime || x.reads.Add(1) > lagReads || x.bytes.Add(ref.Stored)-ref.Stored > lagBytes {
		return nil
	}
	runs = []span{}
	err := slotread.EachRow(ctx, x.m.classes, ref, key.first.Seq, ref.Last, func(row segment.Row) bool {
		if erased.Has(row.Seq) {
			return true
		}
		if runs = appendRow(runs, ref.Epoch, row); 0 < runs[0].next && runs[0].next <= key.offset {
			runs = runs[:0]
		}
		return len(runs) < maxRefRuns
	})
	if err != nil || len(runs) == maxRefRuns { // the estimate remains: one object must not hide the other consumers
		runs = nil
	}
	crowded := max(cache.runs.size(), len(runs)) > cache.runs.limit/2 // the rest is for consumers near the end
	if len(runs) > fewRuns && crowded {
		cache.runs.put(key, nil, 1)
	} else if !mayPass(ctx, err) {
		cache.runs.put(key, runs, len(runs)+1)
	}
	return runs
}

// mayPass reports whether a failure is temporary. Others are cached, so that they cost no more requests.
func mayPass(ctx context.Context, err error) bool {
	return err != nil && (ctx.Err() != nil || errors.Is(err, objstore.ErrUnavailable) || errors.Is(err, catalog.ErrUnavailable))
}
