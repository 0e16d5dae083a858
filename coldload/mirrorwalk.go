package coldload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/streams/holes"
	"github.com/strandline/strandline/segment"
)

// mirrorTTL is the longest time for which mirrored rows are yielded without checking that they
// are still unpublished. Only a published row can be deleted.
const mirrorTTL = time.Second

// mirrorWalk yields the mirrored rows of a stream, or of one chain, that follow the published
// rows which its caller has planned.
type mirrorWalk struct {
	reader *Reader
	table  mirrortable.Store
	query  mirrortable.Query
	ttl    time.Duration    // of the caller's plan, or zero
	gaps   *records.Watcher // nil unless a row can stand for a hole
	yield  func(ShardRow) bool

	planned segment.Pos // the caller has dealt with the published rows before it
	next    segment.Pos // the first position that has not been yielded or skipped
	to      segment.Pos // zero until the end of the read is known

	found   bool // there are rows after the planned ones, wanted or not
	over    bool
	expires time.Time
	damage  *mirrorDamage // of rows that a later piece may have too
	gap     *mirrorDamage
}

// mirrorDamage is a mirrored row that cannot be read.
type mirrorDamage struct {
	at          segment.Pos
	kind, cause error
}

func (e *mirrorDamage) Error() string { return e.cause.Error() }

const mirrorAdvice = "the row becomes readable once its writer uploads it; if that writer's disk is gone, see strandline accept-loss --mirror"

// run returns mirror.ErrAbsorbed if the caller must plan again from w.next, up to w.to.
func (w *mirrorWalk) run(ctx context.Context) error {
	w.query.Bytes, w.query.Gaps = min(w.reader.share()/4, mirrortable.PageBytes), true
	for more := true; more && !w.over; {
		page, err := w.read(ctx, w.query)
		if more, w.gap = page.More, w.firstGap(&page); !more && w.gap == nil && (err == nil || errors.Is(err, mirror.ErrAbsorbed)) {
			w.fixEnd(&page)
		}
		for i := 0; i < len(page.Pieces) && err == nil && !w.over; i++ {
			err = w.deliver(ctx, &page.Pieces[i])
		}
		if err != nil {
			return err
		}
	}
	missing := cmp.Or(w.damage, w.gap)
	if missing == nil || w.over && w.damage == nil {
		return nil
	}
	// The piece may have been absorbed, and its key deleted, since it was read.
	page, err := w.revalidate(ctx)
	if err != nil {
		return err
	}
	// A stream's last row does not show that if the rest of the piece belongs to other streams.
	for chain, next := range page.NextSeq {
		if chain.Epoch == missing.at.Epoch && missing.at.Seq < next {
			return mirror.ErrAbsorbed
		}
	}
	return missing
}

// read returns a page, with mirror.ErrAbsorbed if rows that the walk needs have left the mirror.
func (w *mirrorWalk) read(ctx context.Context, q mirrortable.Query) (mirrortable.Page, error) {
	page, err := w.table.Read(ctx, q)
	if err != nil {
		return page, fmt.Errorf("read mirrored rows: %w", err)
	}
	ttl := mirrorTTL
	if w.ttl > 0 {
		ttl = min(ttl, w.ttl)
	}
	w.expires = w.reader.cfg.Clock().Add(ttl)
	if last := w.lastAbsorbed(&page); last.Seq != 0 && !last.Less(w.planned) {
		if w.found = true; !last.Less(w.next) {
			return page, mirror.ErrAbsorbed
		}
	}
	return page, nil
}

func (w *mirrorWalk) lastAbsorbed(page *mirrortable.Page) segment.Pos {
	if w.query.Stream != "" {
		return page.Last
	}
	c := w.query.After[0].Chain
	return segment.Pos{Epoch: c.Epoch, Seq: max(page.NextSeq[c], 1) - 1}
}

// revalidate is read without the pieces.
func (w *mirrorWalk) revalidate(ctx context.Context) (mirrortable.Page, error) {
	q := w.query
	q.After, q.Gaps = slices.Clone(q.After), false
	for i := range q.After {
		q.After[i].Base = math.MaxInt64
	}
	return w.read(ctx, q)
}

// fixEnd ends the read with the mirror's last page, so that a slow caller does not chase a writer.
func (w *mirrorWalk) fixEnd(page *mirrortable.Page) {
	end := w.lastAbsorbed(page)
	for i := range page.Pieces {
		end = later(end, segment.Pos{Epoch: page.Pieces[i].Chain.Epoch, Seq: page.Pieces[i].Next - 1})
	}
	if w.to == (segment.Pos{}) || end.Less(w.to) {
		w.to = end
	}
}

func (w *mirrorWalk) beyond(pos segment.Pos) bool { return w.to != (segment.Pos{}) && w.to.Less(pos) }

func (w *mirrorWalk) deliver(ctx context.Context, p *mirrortable.Piece) error {
	for i := range w.query.After {
		if w.query.After[i].Chain == p.Chain {
			w.query.After[i] = p.Cursor()
		}
	}
	w.found = true
	first, end := segment.Pos{Epoch: p.Chain.Epoch, Seq: p.First}, segment.Pos{Epoch: p.Chain.Epoch, Seq: p.Next}
	if !w.next.Less(end) {
		return nil
	}
	if missing := cmp.Or(w.damage, w.gap); missing != nil && missing.at.Less(first) {
		return nil
	}
	if w.over = w.beyond(later(first, w.next)); w.over {
		return nil
	}
	for batch, err := range w.reader.mirror.Decode(ctx, p, w.query.Stream) {
		if errors.Is(err, mirror.ErrDamaged) {
			w.damage = cmp.Or(w.damage, &mirrorDamage{later(first, w.next), ErrCorrupt, err})
			return nil
		}
		if err == nil {
			w.damage, err = nil, w.deliverEntry(ctx, p, &batch)
		}
		if err != nil || w.over {
			return err
		}
	}
	w.damage, w.next = nil, end
	return nil
}

// firstGap returns the first position that the walk needs and no piece has, or nil.
func (w *mirrorWalk) firstGap(page *mirrortable.Page) *mirrorDamage {
	for _, g := range page.Gaps {
		at := later(w.next, segment.Pos{Epoch: g.Chain.Epoch, Seq: g.First})
		if at.Less(segment.Pos{Epoch: g.Chain.Epoch, Seq: g.Next}) && !w.beyond(at) {
			return &mirrorDamage{at, ErrLost, fmt.Errorf("the mirror lacks seqs %d to %d of chain %s", g.First, g.Next-1, g.Chain)}
		}
	}
	return nil
}

// deliverEntry skips a hole, unless the read's watcher wants a row for it.
func (w *mirrorWalk) deliverEntry(ctx context.Context, p *mirrortable.Piece, e *mirror.Entry) error {
	if e.Hole.Rows == 0 {
		return w.deliverBatch(ctx, p, &e.Batch)
	}
	watcher := w.gaps
	from, end := later(w.next, segment.Pos{Epoch: p.Chain.Epoch}), segment.Pos{Epoch: p.Chain.Epoch, Seq: e.Hole.Last + 1}
	if watcher == nil || !from.Less(end) {
		return nil
	}
	defer func() { watcher.Origin = records.Origin{} }()
	e.Rows = []segment.Row{holes.Announce(watcher, &e.Hole, from.Seq)}
	if err := w.deliverBatch(ctx, p, &e.Batch); err != nil || w.over {
		return err
	}
	w.next = end
	return nil
}

func (w *mirrorWalk) deliverBatch(ctx context.Context, p *mirrortable.Piece, batch *segment.Batch) error {
	for i := range batch.Rows {
		pos := segment.Pos{Epoch: p.Chain.Epoch, Seq: batch.Rows[i].Seq}
		if pos.Less(w.next) {
			continue
		}
		if w.over = w.beyond(pos); w.over {
			return nil
		}
		if i%clockEvery == 0 && w.reader.cfg.Clock().After(w.expires) {
			if _, err := w.revalidate(ctx); err != nil {
				return err
			}
		}
		w.next = pos.Next()
		if w.over = !w.yield(ShardRow{Stream: batch.Stream, Epoch: pos.Epoch, Term: p.Term, Row: batch.Rows[i]}); w.over {
			return nil
		}
	}
	return nil
}
