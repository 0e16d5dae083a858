package lostrows

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// footersAtOnce bounds the concurrent reads of ReadKept.
const footersAtOnce = 8

// Contents tells which rows the kept slots still store. Whoever concludes from a chain's trimmed
// cursor that rows have left the bucket must check it too.
type Contents []slotContents

type slotContents struct {
	slot   segment.Key
	shards uint32                 // of its epoch
	firsts map[string]segment.Seq // each stream's first row
	next   segment.Seq            // after its last row, or 0 if that is unknown
	// unknown means that the slot may have rows of any stream of its shard.
	unknown bool
}

// ReadKept reads the footers of all kept slots, and of those that were put back and await a rebuild.
// Call it after reading the cursors, because a slot is kept before they pass it.
func ReadKept(ctx context.Context, cat catalog.Catalog, classes objstore.Classes) (Contents, error) {
	kept, err := ListKept(ctx, cat, segment.SegPrefix)
	if err != nil {
		return nil, err
	}
	restored, err := listRestored(ctx, cat, classes)
	if err != nil {
		return nil, err
	}
	for _, slot := range restored {
		if !slices.Contains(kept, slot) {
			kept = append(kept, slot)
		}
	}
	if len(kept) == 0 {
		return nil, nil
	}
	epochs, err := cat.Topologies(ctx)
	if err != nil {
		return nil, err
	}
	contents := make(Contents, len(kept))
	var g errgroup.Group
	g.SetLimit(footersAtOnce)
	for i, slot := range kept {
		g.Go(func() error {
			set, shards, err := bucketsOf(classes, epochs, slot.Chain)
			if err != nil {
				return err
			}
			contents[i] = slotContents{slot: slot, shards: shards, firsts: map[string]segment.Seq{}}
			return contents[i].read(ctx, cat, set)
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return contents, nil
}

// bucketsOf returns the buckets and the number of shards of a chain's epoch.
func bucketsOf(classes objstore.Classes, epochs []catalog.Topology, chain segment.Chain) (objstore.Set, uint32, error) {
	epoch := catalog.EpochIn(epochs, chain.Epoch)
	if epoch == nil {
		return nil, 0, catalog.NoTopology(chain.Epoch)
	}
	set, err := classes.Set(string(epoch.Class))
	return set, epoch.Shards, err
}

// read finds no rows in a slot that every bucket reports as missing.
func (c *slotContents) read(ctx context.Context, cat catalog.Catalog, set objstore.Set) error {
	for tail, err := range objread.EveryFooter(ctx, set, objread.Object{Key: c.slot.String()}) {
		if err != nil {
			return c.inferFromRefs(ctx, cat)
		}
		for i := range tail.Footer.Chunks {
			chunk := &tail.Footer.Chunks[i]
			c.add(chunk.Stream, chunk.First)
			c.next = max(c.next, chunk.Last+1)
		}
	}
	return nil
}

// inferFromRefs replaces an unreadable footer, provided that the slot's refs account for all its seqs.
func (c *slotContents) inferFromRefs(ctx context.Context, cat catalog.Catalog) error {
	row, found, err := RowOf(ctx, cat, c.slot)
	if err != nil {
		return err
	}
	refs, err := cat.Liveness(ctx, c.slot.String())
	if err != nil {
		return err
	}
	var rows uint64
	for i := range refs {
		rows += refs[i].Rows
		c.add(refs[i].Stream, refs[i].First)
	}
	c.next = max(c.next, row.Next)
	if !found || row.Void {
		c.next = 0
	}
	c.unknown = !found || row.Void || rows != uint64(row.Next-row.First)
	return nil
}

func (c *slotContents) add(stream string, first segment.Seq) {
	if earlier, ok := c.firsts[stream]; !ok || first < earlier {
		c.firsts[stream] = first
	}
}

// Holder returns the key of a kept slot that may store a row of the stream before a position, or "".
func (all Contents) Holder(stream string, before segment.Pos) string {
	for i := range all {
		c := &all[i]
		first, stored := c.firsts[stream]
		if c.unknown {
			first, stored = 1, segment.ShardOf(stream, c.shards) == c.slot.Chain.Shard
		}
		if stored && (segment.Pos{Epoch: c.slot.Chain.Epoch, Seq: first}).Less(before) {
			return c.slot.String()
		}
	}
	return ""
}

// HoldsBetween reports whether a kept slot may store a row of the stream after one position and up to another.
func (all Contents) HoldsBetween(stream string, after, through segment.Pos) bool {
	for i := range all {
		c := &all[i]
		endsEarlier := c.next != 0 && !after.Less(segment.Pos{Epoch: c.slot.Chain.Epoch, Seq: c.next - 1})
		if !endsEarlier && all[i:i+1].Holder(stream, through.Next()) != "" {
			return true
		}
	}
	return false
}
