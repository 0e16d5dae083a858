package exportsource

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// findForgotten sets gone to the known streams that the catalog has forgotten, whether or not their names
// are in use again. Each has a position after the last row that it can have lost without a purge.
func (r *run) findForgotten(ctx context.Context) (err error) {
	r.horizon, err = forgotten.Load(ctx, r.catalog)
	if err != nil {
		return err
	}
	r.gone = map[string]segment.Pos{}
	note := func(name string, end segment.Pos) {
		// A rebuild omits expired streams without raising the horizon.
		r.gone[name] = segment.Later(r.lastKnown(name).Next(), segment.Earlier(end, r.horizon.UnpurgedEnd(name)))
	}
	var suspects []entry
	for known := range r.cursor.Streams.all {
		now, listed := r.listing.get(known.Name)
		switch {
		case !listed:
			note(known.Name, r.horizon.End(known.Name))
		case known.Last.Less(now.Last) && known.Last.Less(r.horizon.End(known.Name)):
			suspects = append(suspects, known)
		}
	}
	fromStart := func(*entry) segment.Pos { return segment.Pos{} }
	return r.eachFirstRef(ctx, suspects, fromStart, func(known *entry, first *catalog.Ref) {
		recreated := first != nil && first.PrevLast.Less(known.Last) && known.Last.Less(first.FirstPos()) // its links skip that row
		if recreated {
			note(known.Name, segment.Earlier(r.horizon.End(known.Name), first.FirstPos()))
		}
	})
}

// forgottenRows finds the chain's losses among forgotten streams. Many names share a horizon, so only
// a row that an earlier listing saw is certain.
func (c *chainRead) forgottenRows(gone map[string]segment.Pos) (losses []Loss) {
	for name, end := range gone {
		from := c.from(name)
		readHere := segment.ShardOf(name, c.shards) == c.row.Shard && c.query.owns(name, c.shards)
		if c.seqOf(end) <= from || !readHere {
			continue
		}
		certainty := Possible
		if seen := c.seqOf(c.lastKnown(name)); from <= seen && seen < c.end {
			certainty = Certain
		}
		losses = append(losses, c.loss(name, from, c.seqOf(end)-1, causeForgotten, certainty))
	}
	return losses
}

// unnamedRows covers the streams that appeared and vanished without a purge between two listings. lasts is from the
// horizon, which has a stream only in the chain where it ended.
func (c *chainRead) unnamedRows(lasts map[segment.Chain]segment.Seq) []Loss {
	var end segment.Seq
	for chain, last := range lasts {
		if chain == c.row.Chain || chain.Epoch > c.row.Epoch {
			end = max(end, c.seqOf(segment.Pos{Epoch: chain.Epoch, Seq: last + 1}))
		}
	}
	if c.rebuilt() { // a rebuild finds no trace of a stream whose rows have all expired
		end = max(end, c.row.WatermarkSeq+1)
	}
	if end <= c.at.Listed {
		return nil
	}
	return []Loss{c.loss("", c.at.Listed, end-1, causeForgotten, Possible)}
}
