package settle

import (
	"bytes"
	"context"
	"fmt"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// unit is what one encoder makes at a time, and what goes into an output or stays
// out as a whole: all chunks of a pack's member, one item of a stream object.
type unit struct {
	member   *member
	items    []item
	smallest int64 // see job.smallestChunk
	now      int64 // for segment.AgeClass
}

// item is sources of one run that are joined and cut into chunks, or one moved as it is.
type item struct {
	run      *run
	from, to int // chunks[from:to]
	copied   bool
	trial    *spliceTrial // nil unless its sources can be spliced
}

func (it *item) sources() []source { return it.run.chunks[it.from:it.to] }

// piece is an encoded item.
type piece struct {
	meta   segment.Chunk
	stored []byte
	copy   *objstore.CopySource // instead of stored
}

// minItemBytes of rows are joined even if Config.WorkBytes is less, so that chunks compress well.
const minItemBytes = 8 << 20

// cleanedGrowth is about how much the frames around small surviving rows add to their raw size. They are not stored.
const cleanedGrowth = 2

// units cuts a job into units, in the order of the output.
func (m *mover) units(j *job) []unit {
	out, now := make([]unit, 0, len(j.members)), m.Clock().UnixNano()
	for _, mem := range j.members {
		var items []item
		for _, r := range mem.runs {
			if mem.dead != nil {
				items = appendCleanedItems(items, r)
				continue
			}
			items = appendItems(items, r, min(max(m.cfg.WorkBytes, minItemBytes), segment.ChunkRawMax))
		}
		planSplices(mem, items, j.smallestChunk(), now)
		if j.kind == segment.ObjPack {
			out = append(out, unit{mem, items, j.smallestChunk(), now})
			continue
		}
		for i := range items {
			out = append(out, unit{mem, items[i : i+1], j.smallestChunk(), now})
		}
	}
	return out
}

// appendItems cuts a run into chunks: what the store copies moves as it is, small ones
// are joined up to the targets of 02. What they took in their sources stands for what
// they will take.
func appendItems(out []item, r *run, maxRaw int64) []item {
	var stored, raw int64
	open := false
	for i := range r.chunks {
		ref := &r.chunks[i]
		if ref.copied || ref.Stored >= segment.ChunkReadTarget*3/4 && !ref.uncompared() {
			out = append(out, item{run: r, from: i, to: i + 1, copied: ref.copied})
			open = false
			continue
		}
		if !open || stored+ref.Stored > segment.ChunkStoredTarget || raw+ref.Raw > maxRaw {
			out = append(out, item{run: r, from: i})
			stored, raw, open = 0, 0, true
		}
		out[len(out)-1].to = i + 1
		stored, raw = stored+ref.Stored, raw+ref.Raw
	}
	return out
}

// appendCleanedItems also joins large chunks, since little of them may be left and gaps merge only
// within an item.
func appendCleanedItems(out []item, r *run) []item {
	var raw int64
	for i := range r.chunks {
		if raw += r.chunks[i].Raw; i == 0 || raw > minItemBytes {
			out, raw = append(out, item{run: r, from: i}), r.chunks[i].Raw
		}
		out[len(out)-1].to = i + 1
	}
	return out
}

// weight is the raw bytes that a unit keeps in memory while it is encoded.
func (u *unit) weight() (n int64) {
	for _, it := range u.items {
		if it.copied {
			continue
		}
		for i := it.from; i < it.to; i++ {
			n += it.run.chunks[i].Raw
		}
	}
	if u.member.dead != nil {
		return 2 * n // with the cleaned copy
	}
	return n
}

// encoded is a unit on its way from its encoder to the output.
type encoded struct {
	unit   unit
	weight int64
	done   chan struct{}
	pieces []piece
	err    error
}

// encodeAll encodes units side by side and hands them to put in order. The rows in
// memory are bounded by the mover's work semaphore, shared by all jobs: it is
// taken in order and given back in order, so the first one always gets on.
func (m *mover) encodeAll(ctx context.Context, units []unit, put func(*encoded) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	queue := make(chan *encoded, unitsAhead(units)*m.cfg.Workers)
	var g errgroup.Group
	g.Go(func() error {
		defer close(queue)
		return m.encodeUnits(ctx, units, queue)
	})
	var failed error
	for e := range queue {
		<-e.done
		if failed == nil {
			if failed = put(e); failed != nil {
				stop(failed) // the rest is drained, so that its bytes are given back
			}
		}
		m.work.Release(e.weight)
	}
	err := g.Wait()
	stop(nil)
	if failed != nil {
		return failed
	}
	return err
}

// unitsAhead returns how many units per encoder may wait for the output. Small units need a longer
// queue, or the encoders would sleep after each one.
func unitsAhead(units []unit) int {
	const aheadBytes, least, most = 1 << 20, 2, 64
	var total int64
	for i := range units {
		total += units[i].weight()
	}
	return int(min(max(aheadBytes*int64(len(units))/max(total, 1), least), most))
}

// encodeUnits starts the units in order. Its encoders last for the whole job, because a new
// goroutine has to grow its stack for zstd.
func (m *mover) encodeUnits(ctx context.Context, units []unit, queue chan<- *encoded) error {
	var encoders sync.WaitGroup
	defer encoders.Wait()
	pending := make(chan *encoded, cap(queue))
	defer close(pending)
	for range min(m.cfg.Workers, len(units)) {
		encoders.Go(func() {
			for e := range pending {
				e.pieces, e.err = m.encode(ctx, &e.unit)
				close(e.done)
			}
		})
	}
	for _, u := range units {
		e := &encoded{unit: u, weight: min(max(u.weight(), 1), m.cfg.WorkBytes), done: make(chan struct{})}
		if ctx.Err() != nil || m.work.Acquire(ctx, e.weight) != nil {
			return context.Cause(ctx)
		}
		pending <- e
		queue <- e // read to its end, whatever happens
	}
	return nil
}

// encode makes the chunks of one unit.
func (m *mover) encode(ctx context.Context, u *unit) ([]piece, error) {
	out := make([]piece, 0, len(u.items))
	for i := range u.items {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		p, err := m.spliceOrEncode(ctx, u, &u.items[i])
		if err != nil {
			return nil, err
		}
		out = append(out, p...)
	}
	return out, nil
}

func (m *mover) encodeItem(ctx context.Context, u *unit, it *item) ([]piece, error) {
	mem, first := u.member, &it.run.chunks[it.from]
	if it.copied {
		src, err := m.sources.await(ctx, first.Key)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", first.Key, err)
		}
		first.live = tallyOf(&first.Ref)
		return []piece{{meta: chunkOf(&first.Ref), copy: &objstore.CopySource{Key: first.Key, ETag: src.etag, Offset: first.Offset, Length: first.Stored}}}, nil
	}
	room := m.room(it.rawBytes())
	defer m.spare.Put(room)
	raw := (*room)[:0]
	var sum segment.Tally
	split := m.split
	for i := it.from; i < it.to; i++ {
		ref := &it.run.chunks[i]
		p, err := m.live(ctx, ref, mem.liveFrom, raw[len(raw):])
		if err != nil {
			return nil, err
		}
		ref.live = p.tally
		if p.below != 0 {
			ref.below = p.below
		}
		if mem.dead == nil && it.to-it.from == 1 && p.stored != nil && !ref.oversized() && !ref.uncompared() { // nothing to join, nothing cut: as it is
			if parts, err := m.splitByAge(u, it, chunkOf(&ref.Ref), p.raw); err != nil || parts != nil {
				return parts, err
			}
			return m.splitInterleaved(piece{meta: chunkOf(&ref.Ref), stored: p.stored}, p.raw, u.smallest)
		}
		if ref.packed() {
			split = m.splitPacked
		}
		sum.Add(p.tally)
		raw = join(raw, p.raw)
	}
	meta := segment.Chunk{Stream: mem.stream, Epoch: first.Epoch, Shard: first.Shard}
	meta.SetTally(sum)
	ratio := float64(first.Raw) / float64(first.Stored)
	if mem.dead != nil {
		kept := m.room(int64(len(raw)))
		defer m.spare.Put(kept)
		var err error
		if raw, _, err = segment.CleanFrames((*kept)[:0], raw, func(row *segment.Row) bool { return mem.dead(first.Epoch, row) }); err != nil {
			return nil, segment.InFile(err, first.Key, 0)
		}
		if meta.Raw = int64(len(raw)); !first.Codec.HasGaps() {
			ratio *= cleanedGrowth
		}
	}
	if mem.dead != nil || first.Codec.HasGaps() { // see splitInterleaved
		return split(meta, raw, ratio, segment.ChunkReadTarget)
	}
	if parts, err := m.splitByAge(u, it, meta, raw); err != nil || parts != nil {
		return parts, err
	}
	if parts, err := m.splitLargeSources(meta, raw, it.sources(), u.smallest); err != nil || parts != nil {
		return parts, err
	}
	return split(meta, raw, ratio, u.smallest)
}

// room is a buffer for n raw bytes, used again when its item is encoded.
func (m *mover) room(n int64) *[]byte {
	if b, ok := m.spare.Get().(*[]byte); ok && int64(cap(*b)) >= n {
		return b
	}
	b := make([]byte, 0, n+n/8) // the next item may be a little larger
	return &b
}

func (it *item) rawBytes() (n int64) {
	for i := it.from; i < it.to; i++ {
		n += it.run.chunks[i].Raw
	}
	return n
}

// join appends b to raw; b often stands there already, decoded into raw's room.
func join(raw, b []byte) []byte {
	n := len(raw)
	if len(b) > 0 && cap(raw) >= n+len(b) && &raw[n : n+1][0] == &b[0] {
		return raw[:n+len(b)]
	}
	return append(raw, b...)
}

// compress makes a chunk of raw bytes, which are the caller's room.
func (m *mover) compress(meta segment.Chunk, raw []byte) (piece, error) {
	m.compressing <- struct{}{}
	defer func() { <-m.compressing }()
	room, ok := m.packed.Get().(*[]byte)
	if !ok {
		room = new([]byte)
	}
	defer m.packed.Put(room)
	stored, err := segment.EncodeChunk(room, &meta, raw)
	if err != nil {
		return piece{}, fmt.Errorf("encode %d rows of %q: %w", meta.Rows, meta.Stream, err)
	}
	return piece{meta: meta, stored: bytes.Clone(stored)}, nil
}
