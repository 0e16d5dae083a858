package rebuild

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// fenceWriter is the writer version in the footer of a rebuild's fence.
	fenceWriter = "rebuild"
	// maxProbes bounds the failed lookups of slots that the listing lacks, per chain.
	maxProbes = 8
	// fenceAttempts bounds the race with a writer that is still publishing.
	fenceAttempts = 100
)

// closeChains goes epoch by epoch, because a chain without slots inherits its consumers.
func (r *run) closeChains(ctx context.Context) error {
	r.progress("Finding the end of each shard", 0, 0)
	if err := r.checkCurrent(ctx); err != nil {
		return err
	}
	var before []*chain
	for rest := r.ordered; len(rest) > 0; rest = rest[len(before):] {
		chains := rest[:rest[0].top.Shards]
		inheritConsumers(before, chains)
		if err := each(ctx, r.Concurrency, chains, r.closeChain); err != nil {
			return err
		}
		before = chains
	}
	var lookups []func(context.Context) error
	for _, c := range r.ordered {
		r.traceHistory(c)
		if h, ok := r.unrecordedSlot(c); ok {
			lookups = append(lookups, func(ctx context.Context) error { return r.describeHole(ctx, c, &h) })
		}
		for i := range c.holes {
			lookups = append(lookups, func(ctx context.Context) error { return r.describeHole(ctx, c, &c.holes[i]) })
		}
	}
	return each(ctx, r.Concurrency, lookups, func(ctx context.Context, lookup func(context.Context) error) error { return lookup(ctx) })
}

// unrecordedSlot returns the slot before a chain's history if the journal lacks its rows. It may
// have been lost instead of deleted, and then only the next slot shows which rows to expect.
func (r *run) unrecordedSlot(c *chain) (hole, bool) {
	id, next := c.row.Trimmed-1, c.start.next
	if !r.journaled || id == 0 || next <= c.row.WatermarkSeq+1 {
		return hole{}, false
	}
	last := interval{next - 1, next}
	c.described = c.described.merged()
	return hole{interval: last, from: id, to: id, uuid: c.start.uuid}, len(c.described.gaps(last)) > 0
}

func inheritConsumers(before, chains []*chain) {
	if len(before) == 0 {
		return
	}
	var rows []catalog.ChainRow
	for _, c := range slices.Concat(before, chains) {
		rows = append(rows, catalog.ChainRow{Chain: c.Chain, Consumers: c.row.Consumers})
	}
	inherited, _ := catalog.InheritConsumers(before[0].top, chains[0].top, rows)
	for i := range inherited {
		if c := chains[inherited[i].Shard]; c.known.AbsorbedEnd == 1 && len(c.known.Consumers) == 0 {
			c.known.Consumers = inherited[i].Consumers
		}
	}
}

// closeChain puts a closing fence at the chain's first free position, unless it has one.
func (r *run) closeChain(ctx context.Context, c *chain) error {
	maps.DeleteFunc(c.slots, func(_ segment.ID, o *object) bool { return o.absent })
	r.readLostSlots(c)
	c.reopen()
	r.expectAbsorbed(c)
	if err := r.findUnlisted(ctx, c); err != nil {
		return err
	}
	if err := r.chooseLinkedCopies(ctx, c); err != nil {
		return err
	}
	for range fenceAttempts {
		if err := r.replayMirror(ctx, c); err != nil {
			return fmt.Errorf("publish the mirrored rows of chain %s: %w", c.Chain, err)
		}
		if c.row = c.end(); c.row.Closed {
			return nil
		}
		id := c.row.AbsorbedEnd
		if c.row.NextSeq <= c.highestSeq { // its last slots are corrupt or missing
			if last := c.slots[id-1]; last == nil || !last.corrupt {
				id++
			}
			id = max(id, c.packedSlot+1)
		}
		err := r.putFence(ctx, c, id)
		if errors.Is(err, objstore.ErrExists) {
			err = r.catchUp(ctx, c, id) // a writer was faster, and its rows count
		}
		if err != nil {
			return fmt.Errorf("close chain %s: %w", c.Chain, err)
		}
	}
	return fmt.Errorf("%w: a writer keeps publishing to chain %s; stop it and run strandline rebuild again", objstore.ErrConflict, c.Chain)
}

// findUnlisted looks up the slots that must exist and that the listing lacks.
func (r *run) findUnlisted(ctx context.Context, c *chain) error {
	end := c.end().AbsorbedEnd
	for id, misses := r.firstExpected(c), 0; id < end && misses < maxProbes; id++ {
		if c.slots[id] != nil {
			continue
		}
		if err := r.probe(ctx, c, id); err != nil {
			return err
		}
		if c.slots[id] == nil {
			misses++
		}
	}
	// A dry run writes no fence, whose upload would meet a slot that the listing omits.
	if last := c.end(); last.NextSeq <= c.highestSeq || r.DryRun && !last.Closed {
		return r.catchUp(ctx, c, end)
	}
	return nil
}

// catchUp reads slots from a position up to the first free one.
func (r *run) catchUp(ctx context.Context, c *chain, id segment.ID) error {
	for ; ; id++ {
		if err := r.probe(ctx, c, id); err != nil || c.slots[id] == nil {
			return err
		}
	}
}

func (c *chain) newSlot(id segment.ID) *object {
	return &object{key: segment.SlotKey(c.Chain, id), kind: catalog.RefSlot, revision: -1, class: c.top.Class, copies: slices.Clone(c.set)}
}

func (r *run) probe(ctx context.Context, c *chain, id segment.ID) error {
	o := c.newSlot(id)
	if err := r.readObject(ctx, o); err != nil || o.absent {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	c.slots[id], r.objects[o.key] = o, o
	return nil
}

// end returns the chain's row after its last slot. Where two slots continue from the same
// one, the later position wins: its writer saw the other and voided it. The exception is a
// late upload from a term that had already been replaced.
func (c *chain) end() catalog.ChainRow {
	row := c.known
	var writing segment.Term // of the last slot that is not a fence
	for _, id := range slices.Sorted(maps.Keys(c.slots)) {
		o := c.slots[id]
		s := o.slot
		if id < c.known.AbsorbedEnd {
			if s != nil && s.UUID == row.LastUUID {
				row.LastTerm, row.Closed, writing = s.Term, s.Closed, s.Term
				row.Owner = o.owner(row.Owner)
			}
			continue
		}
		mayReopen := s != nil && !s.Fence && !row.Rebuilt()
		if row.Closed && !mayReopen {
			continue
		}
		if row.AbsorbedEnd = id + 1; s == nil {
			continue
		}
		row.Term = max(row.Term, s.Term)
		fromReplacedOwner := s.Term < writing
		emptyAndOutdated := s.Base < row.NextSeq && s.Rows() == 0
		if fromReplacedOwner || emptyAndOutdated {
			continue
		}
		if !s.Fence {
			writing = s.Term
		}
		row.LastUUID, row.LastTerm, row.NextSeq, row.Closed, row.Consumers = s.UUID, s.Term, s.Next, s.Closed, s.Consumers
		row.Owner = o.owner(row.Owner)
		if c.hasRowsAfterFence(o) {
			row.Closed = false
		}
	}
	return row
}

func (o *object) owner(otherwise segment.UUID) segment.UUID {
	if o.byRebuild {
		return catalog.RebuildOwner()
	}
	return otherwise
}

// putFence adds the fence to c.slots, and to the bucket unless the run only reads.
func (r *run) putFence(ctx context.Context, c *chain, id segment.ID) error {
	r.mu.Lock()
	name, now := r.NewID(), r.Now().UnixNano()
	r.mu.Unlock()
	start := segment.Start{
		Chain: c.Chain, ID: id, Base: max(c.row.NextSeq, c.highestSeq+1), Term: c.row.Term + 1, Prev: c.row.LastUUID,
		Created: now, Consumers: c.row.Consumers,
	}
	for term := range c.terms {
		start.Term = max(start.Term, term+1)
	}
	if c.endsCorrupt(id) {
		// Its length is unknown. One seq represents its rows, so that reads fail there.
		start.Base = max(start.Base, c.row.NextSeq+1)
	}
	if start.Base > c.row.NextSeq {
		start.Prev = segment.UUID{}
	}
	file, err := segment.FenceFile(name, &start)
	if err != nil {
		return err
	}
	bundle, err := segment.PlanBundle(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		return err
	}
	var body bytes.Buffer
	footer, err := bundle.WriteTo(&body, segment.BundleOptions{Object: name, Created: now, Writer: fenceWriter, Sealed: now, ID: id, Fence: true, Closed: true})
	if err != nil {
		return err
	}
	o := c.newSlot(id)
	o.slot, o.size, o.byRebuild, o.copies = footer.Slot, int64(body.Len()), true, o.copies[:1]
	if r.writesBuckets() {
		if _, err := c.set.First().PutOnce(ctx, o.key, body.Bytes(), bundle.Meta()); err != nil {
			return err
		}
	}
	before := c.row
	c.slots[id], c.beforeFence = o, &before
	return nil
}
