package localtier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/strandline/strandline/absorb"
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// fromSlot takes the state of a chain whose directory is gone: the consumers that the
// chain row has, and the producers as of its last absorbed slot. row is the chain's after
// all that stands was absorbed, and before the fence of the taker.
//
// A slot that was trimmed has its producers forgotten with it: nil. So has one that
// cannot be read as a slot; the error is structural then, the state stands without
// them, and it is for the caller to go on and tell. After any other error nothing is
// known: take the chain again.
func (c *carried) fromSlot(ctx context.Context, b absorb.Bucket, row catalog.ChainRow) error {
	producers, err := lastProducers(ctx, b, row)
	if err != nil && !segment.IsStructural(err) {
		return fmt.Errorf("read the chain's producers: %w", err)
	}
	c.restart(row.Consumers, producers.List(), producers.Digests()...)
	return err
}

// producerWalk bounds how many void slots and fences are passed on the way back.
const producerWalk = 64

// producerReads is how many slots a shard reads at once on the way back to a snapshot.
const producerReads = 16

// lastProducers rebuilds the producer table from the chain's slots. With an error, it
// holds the producers of the slots after the one that failed.
func lastProducers(ctx context.Context, b absorb.Bucket, row catalog.ChainRow) (*segment.Producers, error) {
	slots, err := slotsSinceSnapshot(ctx, b, row)
	table := segment.NewProducers(nil)
	for _, p := range slices.Backward(slots) {
		p.applyTo(table)
	}
	return table, err
}

// slotsSinceSnapshot reads slots, newest first, back to one that has the producer table or
// is deleted. It skips void slots, and fences that were not given the table.
func slotsSinceSnapshot(ctx context.Context, b absorb.Bucket, row catalog.ChainRow) (slots []*slotProducers, damage error) {
	want, lowest := row.LastUUID, max(row.Trimmed, 1)
	var fetched []*slotProducers
	remaining, skipped := segment.ID(1), 0
	for id := row.AbsorbedEnd - 1; id >= lowest && want != (segment.UUID{}) && skipped < producerWalk; id-- {
		if len(fetched) == 0 {
			fetched = fetchProducers(ctx, b, row.Chain, id, min(remaining, id-lowest+1, producerReads))
		}
		p := fetched[0]
		fetched = fetched[1:]
		switch {
		case p.slot.Footer == nil && segment.IsStructural(p.err):
			damage = errors.Join(damage, p.err) // unless it is a void one
		case p.slot.Footer != nil && p.slot.Footer.Slot.UUID != want: // void
		case errors.Is(p.err, objstore.ErrNotFound):
			return slots, nil // trimmed meanwhile
		case p.err != nil:
			return slots, p.err
		case p.sinceSnapshot > 0:
			slots, remaining = append(slots, p), p.sinceSnapshot
			want, damage = p.slot.Footer.Slot.Prev, nil
			continue
		case p.slot.Footer.Slot.Fence && len(p.start) == 0:
			want, damage = p.slot.Footer.Slot.Prev, nil
		default:
			return append(slots, p), nil
		}
		skipped++
	}
	return slots, damage
}

// fetchProducers reads n slots concurrently, from position last downwards.
func fetchProducers(ctx context.Context, b absorb.Bucket, chain segment.Chain, last, n segment.ID) []*slotProducers {
	out := make([]*slotProducers, n)
	var wg sync.WaitGroup
	for i := range n {
		p := &slotProducers{store: b.Set.First(), last: make(map[string]producerAt)}
		out[i] = p
		wg.Go(func() {
			var slot absorb.Standing
			if slot, p.err = absorb.Read(ctx, b, chain, last-i); p.err == nil {
				p.slot = slot
				p.err = p.read(ctx)
			}
		})
	}
	wg.Wait()
	return out
}

// slotProducers gathers the producers of one slot. A slot is a permutation of its
// segment: frames come by stream, and their ordinals say in which order they stood.
type slotProducers struct {
	store *objstore.Store
	slot  absorb.Standing
	start []segment.Producer
	last  map[string]producerAt

	digests       []segment.RowsDigest
	sinceSnapshot segment.ID // segments; 0 if start is the table
	err           error      // of reading the slot
}

type producerAt struct {
	segment.Producer
	ordinal uint32 // of its last batch
}

// read goes through the slot chunk by chunk; one is held at a time, and the window
// that it came from.
func (p *slotProducers) read(ctx context.Context) error {
	chunks := slotChunks{ctx: ctx, store: p.store, key: p.slot.Key, footer: p.slot.Footer}
	for i := range p.slot.Footer.Chunks {
		raw, err := chunks.raw(i)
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
			p.start, p.digests = start.Producers, start.Digests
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
			if ok {
				p.add(producerAt{x, ordinal})
			}
		}
	}
	return nil
}

// add notes a producer's batch. Only those used last are remembered, so no more than a
// few times that many are kept.
func (p *slotProducers) add(x producerAt) {
	if have, ok := p.last[x.ID]; ok && have.ordinal > x.ordinal {
		return
	}
	p.last[x.ID] = x
	if len(p.last) < 4*segment.MaxProducers {
		return
	}
	for _, old := range p.byUse()[:len(p.last)-segment.MaxProducers] {
		delete(p.last, old.ID)
	}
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
	for _, x := range p.merged() {
		segment.ApplyProducer(table, x)
	}
	table.AddDigests(p.digests...)
}

// merged applies the batches, in the segment's order, to what its SegmentStart says.
func (p *slotProducers) merged() []segment.Producer {
	all := segment.NewProducers(p.start)
	for _, x := range p.byUse() {
		segment.ApplyProducer(all, x.Producer)
	}
	return all.List()
}
