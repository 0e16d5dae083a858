package slotread

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sort"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/streams/namespace"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// producerWalk bounds how many void slots and fences are passed on the way back.
const producerWalk = 64

// producerReads is how many slots a shard reads at once on the way back to a snapshot.
const producerReads = 16

// Producers rebuilds the producer table from the chain's slots. With an error, it
// holds the producers of the slots after the one that failed.
func Producers(ctx context.Context, cat catalog.SlotPager, b absorb.Bucket, row catalog.ChainRow) (*segment.Producers, error) {
	table := segment.NewProducers(nil)
	if row.NextSeq <= 1 {
		return table, nil
	}
	slots, err := slotsSinceSnapshot(ctx, cat, b, row)
	if err == nil && (len(slots) == 0 || !slots[len(slots)-1].isSnapshot()) {
		// Read after the slots, because it is written before they are deleted. An older auditor
		// does not update it, so it counts only if no slot is missing after it.
		var saved *segment.ProducerRecord
		saved, _, err = readSaved(ctx, b, row.Chain)
		follows := func(p *slotProducers) bool { return p.slot.Footer.Slot.Prev == saved.UUID }
		if saved != nil && (saved.UUID == row.LastUUID || slices.ContainsFunc(slots, follows)) {
			table = segment.NewProducers(saved.Producers)
			table.AddDigests(saved.Digests...)
		}
	}
	for _, p := range slices.Backward(slots) {
		p.applyTo(table)
	}
	return table, err
}

// slotsSinceSnapshot reads slots, newest first, back to one that has the producer table or
// is deleted. It skips void slots.
func slotsSinceSnapshot(ctx context.Context, cat catalog.SlotPager, b absorb.Bucket, row catalog.ChainRow) (slots []*slotProducers, damage error) {
	h := history{cat, b, row}
	want, lowest := link{row.LastUUID, row.NextSeq}, max(row.Trimmed, 1)
	var fetched []*slotProducers
	remaining, skipped := segment.ID(1), 0
	for id := row.AbsorbedEnd - 1; id >= lowest && want.uuid != (segment.UUID{}) && skipped < producerWalk; id-- {
		if len(fetched) == 0 {
			fetched = fetchProducers(ctx, b, row, id, min(remaining, id-lowest+1, producerReads))
		}
		p := h.resolve(ctx, fetched[0], want)
		if p != fetched[0] {
			p.load(ctx, b, row)
		}
		fetched = fetched[1:]
		switch {
		case p.slot.Footer == nil && segment.IsStructural(p.err):
			damage = errors.Join(damage, p.err) // unless it is a void one
		case p.slot.Footer != nil && !p.holds(want): // void
		case errors.Is(p.err, objstore.ErrNotFound):
			return slots, nil // trimmed meanwhile
		case p.err != nil:
			return slots, p.err
		case p.sinceSnapshot > 0:
			slots, remaining = append(slots, p), p.sinceSnapshot
			want, damage = p.previous(), nil
			continue
		case !p.isSnapshot():
			slots = append(slots, p)
			want, damage = p.previous(), nil
		default:
			return append(slots, p), nil
		}
		skipped++
	}
	return slots, damage
}

// fetchProducers reads n slots concurrently, from position last downwards.
func fetchProducers(ctx context.Context, b absorb.Bucket, row catalog.ChainRow, last, n segment.ID) []*slotProducers {
	out := make([]*slotProducers, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			out[i] = openSlot(ctx, b, row, last-i)
			out[i].load(ctx, b, row)
		})
	}
	wg.Wait()
	return out
}

// load reads the producers of a slot, if it could be opened.
func (p *slotProducers) load(ctx context.Context, b absorb.Bucket, row catalog.ChainRow) {
	if p.err == nil {
		p.last = make(map[string]producerAt)
		p.err = p.readAnyCopy(ctx, b, row)
	}
}

// fetchFooters is fetchProducers without the slots' contents.
func fetchFooters(ctx context.Context, b absorb.Bucket, row catalog.ChainRow, last, n segment.ID) []*slotProducers {
	out := make([]*slotProducers, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { out[i] = openSlot(ctx, b, row, last-i) })
	}
	wg.Wait()
	return out
}

// slotProducers gathers the producers of one slot. A slot is a permutation of its
// segment: frames come by stream, and their ordinals say in which order they stood.
type slotProducers struct {
	id    segment.ID
	store *objstore.Store
	slot  absorb.Standing
	start []segment.Producer
	kept  int // the size of last after it was last pruned
	last  map[string]producerAt
	each  func(producerwindow.Append) // if set, it gets every append instead of last

	digests       []segment.RowsDigest
	startDigests  int        // how many of them belong to start
	sinceSnapshot segment.ID // segments; 0 if start is the table
	err           error      // of reading the slot
}

// isSnapshot reports whether the slot starts with the whole table. A fence may be written without it.
func (p *slotProducers) isSnapshot() bool {
	return p.sinceSnapshot == 0 && (!p.slot.Footer.Slot.Fence || len(p.start) > 0)
}

type producerAt struct {
	segment.Producer
	ordinal uint32 // of its last batch
}

// read goes through the slot chunk by chunk; one is held at a time, and the window
// that it came from.
func (p *slotProducers) read(ctx context.Context) error {
	chunks := NewChunks(ctx, p.store, p.slot.Key, p.slot.Footer)
	for i := range p.slot.Footer.Chunks {
		raw, err := chunks.Raw(i)
		if err == nil {
			err = p.chunk(&p.slot.Footer.Chunks[i], raw)
		}
		if err != nil {
			return segment.InFile(err, p.slot.Key, p.slot.Footer.Slot.ID)
		}
	}
	return nil
}

// chunk takes in the frames of one chunk. The first one begins with the file's header.
func (p *slotProducers) chunk(c *segment.Chunk, raw []byte) error {
	if c.Stream == "" && len(raw) >= segment.HeaderBytes && c.Offset == 0 {
		raw = raw[segment.HeaderBytes:]
	}
	for ordinal := range c.Ordinals.All() {
		f, n, err := segment.ParseChunkFrame(raw)
		if err != nil {
			return err
		}
		raw = raw[n:]
		switch f.Kind {
		case segment.KindStart:
			start, err := segment.DecodeStart(f.Payload)
			if err != nil {
				return err
			}
			p.start, p.digests, p.startDigests = start.Producers, start.Digests, len(start.Digests)
			if start.ProducersFrom != 0 {
				p.sinceSnapshot = start.ID - start.ProducersFrom
			}
		case segment.KindDigest:
			d, err := segment.DecodeDigest(f.Payload)
			if err != nil {
				return err
			}
			p.digests = append(p.digests, d)
		case segment.KindBatch:
			x, ok, err := segment.BatchProducer(f.Payload)
			if err != nil {
				return err
			}
			x.ID = namespace.Entry(x.ID)
			if ok && p.each != nil {
				p.each(producerwindow.Append{Producer: x, Digest: p.digestOf(x)})
			} else if ok {
				p.add(producerAt{x, ordinal})
			}
		}
	}
	return nil
}

// digestOf returns the digest of a batch in the slot, or zero. The chunks with the digests precede those
// with batches. A crash can leave a digest without its batch, so the last one for a seq counts.
func (p *slotProducers) digestOf(x segment.Producer) segment.RowsDigest {
	own := p.digests[p.startDigests:]
	after := sort.Search(len(own), func(i int) bool { return own[i].First > x.First })
	if after == 0 || own[after-1].First != x.First {
		return segment.RowsDigest{}
	}
	return own[after-1]
}

// add notes a producer's batch. Only those used last are remembered, so no more than a
// few times that many are kept.
func (p *slotProducers) add(x producerAt) {
	if have, ok := p.last[x.ID]; ok && have.ordinal > x.ordinal {
		return
	}
	p.last[x.ID] = x
	if len(p.last) < p.kept+3*segment.MaxProducers {
		return
	}
	newer := map[string]int{} // by namespace, because a table keeps a share of each
	for _, old := range slices.Backward(p.byUse()) {
		own, _ := namespace.Split(old.ID)
		if newer[own]++; newer[own] > segment.MaxProducers {
			delete(p.last, old.ID)
		}
	}
	p.kept = len(p.last)
}

func (p *slotProducers) byUse() []producerAt {
	out := make([]producerAt, 0, len(p.last))
	for _, x := range p.last {
		out = append(out, x)
	}
	slices.SortFunc(out, func(a, b producerAt) int { return cmp.Compare(a.ordinal, b.ordinal) })
	return out
}

// applyTo advances a table from before the slot to after it.
func (p *slotProducers) applyTo(table *segment.Producers) {
	for _, x := range p.start {
		segment.ApplyProducer(table, x)
	}
	for _, x := range p.byUse() {
		segment.ApplyProducer(table, x.Producer)
	}
	table.AddDigests(p.digests...)
}
