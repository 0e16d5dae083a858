package coldload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/internal/streams/selection"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// ShardRow is a row of a shard scan.
type ShardRow struct {
	Stream string
	Epoch  segment.Epoch
	segment.Row
	Term segment.Term // as in Row
}

// Pos is the row's position in its stream.
func (r *ShardRow) Pos() segment.Pos { return segment.Pos{Epoch: r.Epoch, Seq: r.Seq} }

// Scan yields the rows of a whole chain from a seq on, in seq order, each once,
// up to what is absorbed or mirrored when the scan gets there. The zero from is the first row
// above the chain's watermark; an explicit one at or below it is ErrTrimmed.
//
// A chain's seqs have no holes, so every seq that a scan leaves out is a row of a
// stream that was trimmed or deleted past it: such rows are not shown, whether
// their bytes still stand in a slot or not. A slot is shared by all streams of its
// time and goes as a whole, so its bytes say nothing about what may be read; the stream's
// live_from does, and what a scan shows does not change when the slot goes. Rows of
// reserved streams (~audit/<shard>) are not shown either: Rows gives them by name. Any
// other missing row ends the scan with ErrLost or ErrCorrupt. Rows that an operator accepted as
// lost end it before the first of them, with the next row that is there in ScanError.First:
// the rows of other streams lie between a stream's lost ones, and a scan from there shows them.
//
// Like Rows, a scan first waits for acknowledged rows that are not yet in the catalog.
//
// The rows of a trim that comes while the scan runs may be shown for half a read grace. The last
// pair carries an error if the scan could not be completed.
func (r *Reader) Scan(ctx context.Context, chain segment.Chain, from segment.Seq) iter.Seq2[ShardRow, error] {
	return r.ScanWithin(ctx, chain, from, Bounds{})
}

// ScanWithin is Scan with an end, a row limit and a time bound. The bytes of its rows stay
// valid, unless b.Streams is set. With a limit they are shared with the next page and must not be changed.
func (r *Reader) ScanWithin(ctx context.Context, chain segment.Chain, from segment.Seq, b Bounds) iter.Seq2[ShardRow, error] {
	ctx = witness.Reading(ctx, chain)
	return func(yield func(ShardRow, error) bool) {
		if err := r.confirmChainEnd(ctx, chain, b); err != nil {
			yield(ShardRow{}, err)
			return
		}
		defer r.begin()()
		sc := &scan{
			reader: r, chain: chain, next: from, yield: yield, trims: catalog.Trims{},
			bounds: b, left: b.rows(), times: b.times(), only: b.Streams, buffers: new(buffers),
		}
		if sc.only != nil {
			sc.spans, _ = sc.only.(selection.Spans)
			sc.selectedRefs = int(r.share() / selectedRefBytes)
		}
		if err := sc.told(ctx, sc.run(ctx)); err != nil && !sc.over {
			yield(ShardRow{}, err)
		}
	}
}

// noSeq is above every row's seq.
const noSeq = segment.Seq(math.MaxUint64)

// scan is one call of Scan.
type scan struct {
	reader *Reader
	chain  segment.Chain
	next   segment.Seq // the first seq not dealt with yet
	yield  func(ShardRow, error) bool
	over   bool // the caller's loop ended

	slot   segment.ID // nothing before it holds next
	linked bool       // every stream's refs were seen to link from next to the tip
	stuck  replans

	byRefs segment.Seq // slots that begin before it are read by their refs (turn)
	loss   *ScanError  // rows that were accepted as lost and passed; what is there next is sought

	bounds Bounds
	left   int       // rows to the limit
	times  timeRange // other rows are omitted

	only         selection.Streams   // nil: all streams
	spans        selection.Spans     // only, if it implements that
	selectedRefs int                 // see maxRefs
	series       *series             // nil unless only is a selection.Series
	progress     *selection.Progress // nil if the rows must be in seq order

	trims   catalog.Trims
	mask    *erasure.Mask
	hasMask bool // it expires with trims
	ttl     time.Duration
	expires time.Time // of trims and of the watermark
	renewed bool      // the plan has expired at least once

	chunks     *chunkSet
	buffers    *buffers
	waveBytes  int64
	slotsAhead int
}

func (sc *scan) pos(seq segment.Seq) segment.Pos { return segment.Pos{Epoch: sc.chain.Epoch, Seq: seq} }

// stretch is what serves the seqs from scan.next to end, as the catalog had it
// within one plan's life.
type stretch struct {
	end   segment.Seq // inclusive
	refs  []catalog.Ref
	lost  []catalog.Ref     // of rows that were accepted as lost, by their first
	live  catalog.Trims     // first live seq of each stream in lost
	dense bool              // refs hold every row: true of slots
	slots []catalog.SlotRow // of a dense stretch

	reported []selection.Span // what lost would have, in a scan of spans

	byChunk   bool // see yieldsChunks
	confirmed bool // a second pass found the same refs
}

// run scans with the chunks that the previous page left, and leaves its own to the next.
func (sc *scan) run(ctx context.Context) error {
	row, err := sc.look(ctx, true)
	if err != nil {
		return err
	}
	p := &page{key: pageKey{chain: sc.chain}, from: sc.pos(sc.next)}
	sc.chunks = sc.reader.newChunkSet()
	if sc.only != nil { // all other callers may keep their rows
		sc.chunks.spares = &spares{maxBytes: sc.reader.share() / 2}
		sc.joinSeries()
	}
	if sc.bounds.paged() {
		if prev := sc.reader.pages.take(p.key, p.from); prev != nil {
			sc.chunks, sc.linked = prev.chunks, prev.linked
			if prev.next == p.from {
				sc.slot = prev.slot
			}
		}
	}
	defer func() {
		if sc.left > 0 {
			sc.chunks.close()
			return
		}
		p.next, p.chunks, p.slot, p.linked = sc.pos(sc.next), sc.chunks, sc.slot, sc.linked
		sc.reader.pages.keep(p, sc.reader.cfg.TotalBytes/2)
	}()
	return sc.withMirrored(ctx, row)
}

// border is the last seq worth planning. A limited scan plans as many seqs as it needs rows,
// plus as many as it has passed without showing them, so it crosses deleted rows in few steps.
func (sc *scan) border(row *catalog.ChainRow, start segment.Seq) segment.Seq {
	end := row.NextSeq - 1
	if to := sc.bounds.To.Seq; to != 0 && sc.loss == nil {
		end = min(end, to)
	}
	hidden := sc.next - start - segment.Seq(sc.bounds.rows()-sc.left)
	return sc.next + min(end-sc.next, segment.Seq(sc.left)+hidden-1)
}

// reachedTo reports whether the scan is past its end. After a loss it continues, to find the
// row to resume from.
func (sc *scan) reachedTo() bool {
	return sc.bounds.To.Seq != 0 && sc.next > sc.bounds.To.Seq && sc.loss == nil
}

func (sc *scan) stretches(ctx context.Context, row catalog.ChainRow) error {
	for start := sc.next; sc.next < row.NextSeq && !sc.reachedTo(); {
		sc.chunks.dropBefore(sc.next)
		st, err := sc.plan(ctx, &row, sc.border(&row, start))
		if err == nil {
			err = sc.deliver(ctx, st)
		}
		if st.dense && errors.Is(err, ErrCorrupt) {
			err = cmp.Or(sc.slotsCurrent(ctx, &st), err)
		}
		switch {
		case sc.over, sc.reachedTo():
			return nil
		case err == nil:
		case sc.turn(ctx, &st, err):
		case isGone(err) || errors.Is(err, errRefsChanged):
			if err := sc.again(err); err != nil {
				return err
			}
		default:
			return err
		}
		if row, err = sc.look(ctx, false); err != nil {
			return err
		}
	}
	return nil
}

// look reads the chain's cursors and puts next above the watermark. A watermark
// that overtakes a scan under way gives up rows that were not delivered.
func (sc *scan) look(ctx context.Context, first bool) (catalog.ChainRow, error) {
	row, err := sc.reader.catalog.Chain(ctx, sc.chain)
	if err != nil {
		return row, fmt.Errorf("scan chain %s: %w", sc.chain, err)
	}
	if first && sc.next == 0 {
		sc.next = max(1, row.WatermarkSeq+1)
	}
	if sc.next <= row.WatermarkSeq {
		return row, &ScanError{Chain: sc.chain, At: sc.next, First: row.WatermarkSeq + 1, Kind: ErrTrimmed}
	}
	return row, nil
}

// plan finds what serves next. Slots from condemned on stand; a condemned one may
// go at any moment, and whatever it held was rewritten before: refs serve that.
func (sc *scan) plan(ctx context.Context, row *catalog.ChainRow, border segment.Seq) (st stretch, err error) {
	if err := sc.readTTL(ctx); err != nil {
		return st, fmt.Errorf("scan chain %s: %w", sc.chain, err)
	}
	var slots []catalog.SlotRow
	if sc.only == nil && !sc.times.bounded() { // refs have their stream and times; slots would have to be read
		if slots, err = sc.slotsAt(ctx, row); err != nil {
			return st, err
		}
	}
	switch {
	case len(slots) == 0:
	case slots[0].First > sc.next:
		border = min(border, slots[0].First-1)
	case slots[0].First < sc.byRefs:
		border = min(border, slots[0].Next-1)
	default:
		return sc.slotStretch(ctx, slots, border)
	}
	if st, err = sc.nextStretch(ctx, border); err != nil {
		return st, err
	}
	for _, lost := range st.reported {
		sc.spans.Lost(lost)
	}
	if sc.stuck.at == sc.pos(sc.next) {
		// Confirm before the downloads this time: they may take longer than refs stay unchanged.
		if err := sc.confirm(ctx, &st); err != nil {
			return st, err
		}
	}
	st.live = catalog.Trims{}
	return st, st.live.Load(ctx, sc.reader.catalog, sc.chain.Epoch, streamsOf(st.lost))
}

// readTTL starts a plan's lifetime.
func (sc *scan) readTTL(ctx context.Context) error {
	settings, err := sc.reader.catalog.Settings(ctx)
	if err != nil {
		return err
	}
	now, err := sc.reader.catalog.Now(ctx)
	if err != nil {
		return err
	}
	clear(sc.trims)
	sc.ttl, sc.renewed, sc.hasMask = settings.PlanTTL(now), false, false
	sc.expires = sc.reader.cfg.Clock().Add(sc.ttl)
	return nil
}

func (sc *scan) expired() bool { return sc.reader.cfg.Clock().After(sc.expires) }

// loadTrims makes trims current for these streams. That and the watermark are all that expires
// of a plan: its bytes are immutable, and a deleted object fails its GET.
func (sc *scan) loadTrims(ctx context.Context, streams []string) error {
	expired := sc.expired()
	if expired {
		if _, err := sc.look(ctx, false); err != nil {
			return err
		}
		clear(sc.trims)
		sc.renewed, sc.hasMask = true, false
	}
	if err := sc.lookUpTrims(ctx, streams); err != nil {
		return fmt.Errorf("scan chain %s: %w", sc.chain, err)
	}
	if expired { // counted from the response, so that a slow catalog cannot stall the scan
		sc.expires = sc.reader.cfg.Clock().Add(sc.ttl)
	}
	return nil
}

// lookUpTrims also finds forgotten streams once the plan is old enough to have their rows. A stream
// is forgotten only after its objects are deleted, which takes longer than a plan's first lifetime.
func (sc *scan) lookUpTrims(ctx context.Context, streams []string) error {
	if sc.renewed {
		return forgotten.LoadTrims(ctx, sc.trims, sc.reader.catalog, sc.pos(sc.next), streams)
	}
	return sc.trims.Load(ctx, sc.reader.catalog, sc.chain.Epoch, streams)
}

func streamsOf(refs []catalog.Ref) []string {
	names := make([]string, len(refs))
	for i := range refs {
		names[i] = refs[i].Stream
	}
	return names
}

// again counts plans without progress; too many of them end the scan.
func (sc *scan) again(cause error) error {
	if n := sc.stuck.again(sc.pos(sc.next), cause); n < sc.reader.cfg.Replans {
		sc.selectedRefs /= n // a shorter stretch is less likely to change again
		return nil
	}
	var gone *goneError
	if errors.As(cause, &gone) {
		return &ScanError{Chain: sc.chain, At: sc.next, Key: gone.key, Kind: ErrLost, Detail: "the catalog references a missing object"}
	}
	return &ScanError{
		Chain: sc.chain, At: sc.next, Kind: objstore.ErrUnavailable, Err: cause,
		Detail: fmt.Sprintf("planned %d times without delivering a row", sc.reader.cfg.Replans),
	}
}

// replans counts the failed plans at one position, by missing object. Rows that keep moving
// to new objects ahead of a slow GET are not lost.
type replans struct {
	n  map[string]int
	at segment.Pos
}

func (p *replans) again(at segment.Pos, cause error) int {
	if p.n == nil || at != p.at {
		p.at, p.n = at, map[string]int{}
	}
	key := ""
	if gone := (*goneError)(nil); errors.As(cause, &gone) {
		key = gone.key
	}
	p.n[key]++
	return p.n[key]
}
