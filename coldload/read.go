package coldload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/recovery/storedend"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Reader reads streams. It is safe for concurrent use. Between reads it keeps only footers,
// the chunks in which limited reads ended, and Config.CacheBytes of other chunks.
type Reader struct {
	catalog catalog.Catalog
	classes objstore.Classes
	cfg     Config
	footers *cache[string, *segment.Footer]
	mirror  *mirror.Source
	ends    *storedend.Confirmer
	reads   atomic.Int64 // under way
	pages   pages
	chunks  chunkCache
	spooled atomic.Int64 // bytes in temporary files

	frameGets *semaphore.Weighted // see frameGetBytes

	topicPrefix topic.PrefixCache
}

// New wires a Reader.
func New(cat catalog.Catalog, classes objstore.Classes, cfg Config) (*Reader, error) {
	cfg = cfg.WithDefaults()
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Erasures == nil {
		cfg.Erasures = erasure.NewCache(cat)
	}
	return &Reader{
		catalog: cat, classes: classes, cfg: cfg,
		footers: newFooterCache(cfg.Footers), chunks: chunkCache{cache[cachedID, []byte]{maxWeight: cfg.CacheBytes}},
		mirror: mirror.NewSource(cat, classes), ends: storedend.New(cat, classes), frameGets: semaphore.NewWeighted(frameGetBytes),
	}, nil
}

// Erasures returns the cache of the rows that the Reader omits.
func (r *Reader) Erasures() *erasure.Cache { return r.cfg.Erasures }

// Row is a row with the epoch of its position. Its bytes are those of the chunk it came in,
// which are used again: they are valid until the loop's next step, and must not be
// changed. Who keeps a row clones its Payload and Txn.
type Row struct {
	Epoch segment.Epoch
	segment.Row
	// Term completes the token of a row that is mirrored but not yet published. It is 0 for a
	// published row, which its position identifies.
	Term segment.Term
}

// Pos is the row's position in its stream.
func (r *Row) Pos() segment.Pos { return segment.Pos{Epoch: r.Epoch, Seq: r.Seq} }

// Rows yields the rows of a stream from one position to another, both inclusive,
// in order, each once. The zero from is the first live row, and ErrDeleted of a stream that
// was deleted and has had no row since; an explicit one below the first live row is
// ErrTrimmed (ErrDeleted). The zero to is the tip as the catalog has it when the last
// plan is made, including the rows acknowledged with ack=mirrored. If the owner has acknowledged rows
// that are not yet in the catalog, the read waits a few seconds, and fails with catalog.ErrUnavailable if they
// have not arrived. That check needs the first bucket of the class.
//
// The last pair carries an error if the read could not be completed: nothing is
// ever skipped silently. Faults of store and catalog come through with their own kinds.
func (r *Reader) Rows(ctx context.Context, stream string, from, to segment.Pos) iter.Seq2[Row, error] {
	return r.RowsWithin(ctx, stream, from, Bounds{To: to})
}

// RowsWithin is Rows with a row limit and a time bound.
func (r *Reader) RowsWithin(ctx context.Context, stream string, from segment.Pos, b Bounds) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		if err := b.checkEnd(stream); err != nil {
			yield(Row{}, err)
			return
		}
		if err := r.confirmStreamEnd(ctx, stream, b); err != nil {
			yield(Row{}, err)
			return
		}
		defer r.begin()()
		rd := &reading{reader: r, stream: stream, next: from, to: b.To, left: b.rows(), times: b.times(), given: b.Plan, yield: yield}
		rd.fromStart, rd.watcher, rd.publishedOnly = from == segment.Pos{}, b.Watcher, b.PublishedOnly
		if rd.paged = b.paged(); rd.paged {
			if p := r.pages.take(pageKey{stream: stream}, from); p != nil {
				rd.kept = p.chunks
			}
		}
		if err := rd.run(ctx); err != nil {
			yield(Row{}, err)
		}
	}
}

// reading is one call of Rows.
type reading struct {
	reader *Reader
	stream string
	next   segment.Pos // the first position not delivered yet
	to     segment.Pos
	yield  func(Row, error) bool
	over   bool // the caller's loop ended, or to was reached

	left      int // rows to the limit
	paged     bool
	times     timeRange // other rows are omitted
	fromStart bool      // it reads from the first live row, and has yielded none yet
	trimmed   bool      // revalidate found that a trim has overtaken it

	publishedOnly bool

	given   *catalog.Plan // Bounds.Plan, until it is used
	plan    planned       // the rows of its refs are being delivered
	erased  erasedRows
	stuck   replans
	buffers buffers
	watcher *records.Watcher // may be nil
	kept    *chunkSet        // from the previous page; may be nil

	ahead        int64 // see pipeline.ahead
	footersAhead int
	chunkBytes   int64 // see admits
}

// run plans and reads page by page. An object that is gone means that the plan is
// stale: settled, reaped, trimmed. A fresh plan says which; only if it still names
// what is not there, Replans times, are rows lost.
func (rd *reading) run(ctx context.Context) error {
	for {
		p, err := rd.nextPlan(ctx)
		if rd.startMoved(err) {
			continue
		}
		if err != nil {
			if again, err := rd.mirrored(ctx, &p.Plan, err); !again {
				return err
			}
			continue
		}
		if rd.next.Less(p.LiveFrom) {
			rd.next = p.LiveFrom
		}
		rd.plan, rd.erased = p, erasedRows{}
		err = rd.page(ctx, p.Refs)
		switch {
		case rd.over:
			return nil
		case err == nil && !p.More:
			if again, err := rd.mirrored(ctx, &p.Plan, nil); !again {
				return err
			}
		case err == nil:
		case isGone(err), errors.Is(err, errRefsChanged):
			if err := rd.again(err); err != nil {
				return err
			}
		default:
			return rd.reader.behind(ctx, err)
		}
	}
}

// again counts plans without progress; too many of them end the read.
func (rd *reading) again(cause error) error {
	if rd.stuck.again(rd.next, cause) < rd.reader.cfg.Replans {
		return nil
	}
	var gone *goneError
	if errors.As(cause, &gone) {
		return &ReadError{
			Stream: rd.stream, At: rd.next, Key: gone.key, Kind: ErrLost,
			Detail: "the catalog references a missing object",
		}
	}
	return &ReadError{
		Stream: rd.stream, At: rd.next, Kind: objstore.ErrUnavailable, Err: cause,
		Detail: fmt.Sprintf("planned %d times without delivering a row", rd.reader.cfg.Replans),
	}
}

var errRefsChanged = errors.New("the refs changed while they were read; retry the read")

// startMoved restarts a read from the first live row if a trim moved that row before any was
// yielded.
func (rd *reading) startMoved(err error) bool {
	if !rd.fromStart || !rd.trimmed || !isTrimmed(err) {
		return false
	}
	rd.next, rd.trimmed = segment.Pos{}, false
	return true
}

// clockEvery is how many rows are yielded between two checks of a plan's age.
const clockEvery = 32

// revalidate checks an expired plan for trims and erasures before the row at next is yielded, and extends
// it. Its refs stay in use: their bytes are immutable, and a deleted object fails its GET.
func (rd *reading) revalidate(ctx context.Context, ref *catalog.Ref, next segment.Pos) error {
	if !rd.reader.cfg.Clock().After(rd.plan.expires) {
		return nil
	}
	p, err := rd.reader.plan(ctx, rd.stream, next, rd.to, true)
	if rd.trimmed = isTrimmed(err); rd.trimmed {
		return errRefsChanged // the next plan reports it
	}
	if err != nil {
		return err
	}
	if cleanedSince(rd.plan.Refs, p.Refs) {
		return errRefsChanged
	}
	for epoch, cut := range p.Cuts {
		if epoch > next.Epoch && epoch <= rd.plan.Refs[len(rd.plan.Refs)-1].Epoch && rd.plan.LiveIn(epoch).Less(cut) {
			return errRefsChanged
		}
	}
	if err := rd.renewErased(ctx, ref); err != nil {
		return err
	}
	// Counted from the response, so that a slow catalog cannot stall the read.
	rd.plan.expires = rd.reader.cfg.Clock().Add(p.TTL)
	return nil
}

// page delivers the refs of one plan.
func (rd *reading) page(ctx context.Context, refs []catalog.Ref) error {
	for len(refs) > 0 {
		var batch []catalog.Ref
		batch, refs = rd.nextRefs(refs)
		pieces, fault := rd.collect(ctx, batch)
		var sp span
		for len(pieces) > 0 {
			n, err := rd.read(ctx, &sp, pieces[:rd.needed(pieces)])
			if err != nil || rd.over {
				return err
			}
			pieces = pieces[n:]
		}
		if fault != nil {
			return fault
		}
		rd.next = later(rd.next, batch[len(batch)-1].LastPos().Next()) // past what was skipped
	}
	return nil
}

// read delivers leading pieces and returns how many.
func (rd *reading) read(ctx context.Context, sp *span, pieces []piece) (int, error) {
	if rd.kept != nil {
		if h := rd.kept.get(&pieces[0]); h != nil {
			return 1, rd.deliver(ctx, sp, &pieces[0], h.buf)
		}
		rd.kept.close() // a read that stays open would hold that chunk until it ends
	}
	if n, err := rd.readCached(ctx, sp, pieces); n > 0 {
		return n, err
	}
	caches := rd.admits(pieces)
	pl := rd.reader.start(ctx, &rd.buffers, pieces, rd.ahead, rd.room(), rd.reader.gapWithin(rd.times, pieces, rd.reader.cfg.GapBytes))
	defer pl.close()
	for pt := range pl.parts {
		select {
		case <-pt.done:
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
		if pt.err != nil {
			return 0, pt.err
		}
		if caches {
			for i, raw := range pt.raw {
				rd.reader.chunks.put(&pt.pieces[i], raw)
			}
		}
		for i, raw := range pt.raw {
			if err := rd.deliver(ctx, sp, &pt.pieces[i], raw); err != nil || rd.over {
				return 0, err
			}
		}
		pl.release(pt)
		rd.ahead = pl.ahead
	}
	return len(pieces), context.Cause(ctx)
}

// readCached delivers the leading pieces that are in the cache, and returns how many. Those after
// a missing one are downloaded with it, so that the cache never splits a GET.
func (rd *reading) readCached(ctx context.Context, sp *span, pieces []piece) (n int, _ error) {
	for ; n < len(pieces) && !rd.over && ctx.Err() == nil; n++ {
		raw := rd.reader.chunks.get(&pieces[n])
		if raw == nil {
			break
		}
		if err := rd.deliver(ctx, sp, &pieces[n], raw); err != nil {
			return n + 1, err
		}
	}
	rd.admits(pieces[:n])
	return n, nil
}

// begin is where reading a ref begins: a ref that its chain's watermark cuts in two may
// stand behind an older epoch's refs.
func (rd *reading) begin(ref *catalog.Ref) segment.Pos {
	return later(rd.next, rd.plan.LiveIn(ref.Epoch))
}

// upTo leaves out a ref's last chunks that begin behind the read's end: they need not be
// fetched, and damage of them is not this read's.
func upTo(ps []piece, to segment.Pos) []piece {
	for n := len(ps); n > 1 && to != (segment.Pos{}); n-- {
		if c := &ps[n-1].chunk; !to.Less(segment.Pos{Epoch: c.Epoch, Seq: c.First}) {
			return ps[:n]
		}
		ps = ps[:n-1]
	}
	return ps
}

// deliver yields the wanted rows of one decoded chunk.
func (rd *reading) deliver(ctx context.Context, sp *span, pc *piece, raw []byte) error {
	if sp.ref != pc.ref {
		rd.next = rd.begin(pc.ref)
	}
	next, to := rd.bounds(pc.ref.Epoch)
	if sp.ref != pc.ref {
		if err := rd.loadErased(ctx, pc.ref); err != nil {
			return err
		}
		sp.begin(pc.ref, next, rd.erased.Seqs)
	}
	if sp.gaps = pc.sparse || pc.chunk.Codec.HasGaps(); pc.alone {
		sp.whole = false
		if err := pc.verify(raw); err != nil {
			return sp.corrupt(next, err.Error())
		}
	}
	var stale error
	rows, isFirst := 0, rd.fromStart
	n, on, err := sp.deliverWatched(rd.watcher, raw, next, to, func(r Row) bool {
		if !rd.times.contains(r.Time) {
			return true
		}
		if rows++; rows%clockEvery == 1 || rd.takesBatch() {
			if stale = rd.revalidate(ctx, pc.ref, r.Pos()); stale != nil {
				return false
			}
		}
		rd.left, rd.fromStart = rd.left-1, false
		return rd.yield(r, nil) && rd.left > 0
	})
	rd.next = segment.Pos{Epoch: pc.ref.Epoch, Seq: n}
	if err := cmp.Or(err, stale); err != nil {
		return err
	}
	// A limit that was derived from a count of rows is not reached if some are cleaned.
	hasGaps := sp.gaps || sp.erased.Overlaps(pc.first(), pc.last())
	if rd.left == 0 || rd.paged && hasGaps && (!on || pc.last() >= to) {
		rd.keepPage(pc, raw, isFirst)
	}
	if rd.over = !on; rd.over || !pc.ends {
		return nil
	}
	// The next row is behind this ref, whatever seqs other streams took.
	rd.next = pc.ref.LastPos().Next()
	return sp.end(n)
}

// bounds are the seqs to deliver within an epoch.
func (rd *reading) bounds(e segment.Epoch) (next, to segment.Seq) {
	if rd.next.Epoch == e {
		next = rd.next.Seq
	}
	to = math.MaxUint64
	if rd.to != (segment.Pos{}) && rd.to.Epoch == e {
		to = rd.to.Seq
	}
	return next, to
}
