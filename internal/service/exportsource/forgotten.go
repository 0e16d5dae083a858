package exportsource

import (
	"context"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/core/streamops"
	"github.com/strandline/strandline/internal/state/forgotten"
	"github.com/strandline/strandline/segment"
)

// forgottenAmong returns the known streams that the catalog has forgotten, whether or not their names are
// in use again, each with a position after its last row.
func (r *run) forgottenAmong(ctx context.Context, horizon forgotten.Horizon, known []string) (map[string]segment.Pos, error) {
	gone := map[string]segment.Pos{}
	var suspects []string
	for _, name := range known {
		last, end, st := r.cursor.Known[name], horizon.End(name), r.streams[name]
		switch {
		case st == nil && last.Less(end):
			gone[name] = end
		case st == nil: // a rebuild omits expired streams without raising the horizon
			gone[name] = last.Next()
		case last.Less(end) && last.Less(st.Last):
			suspects = append(suspects, name)
		}
	}
	fromStart := func(string) segment.Pos { return segment.Pos{} }
	return gone, r.eachFirstRef(ctx, suspects, fromStart, func(name string, first *catalog.Ref) {
		seen := r.cursor.Known[name]
		recreated := first != nil && first.PrevLast.Less(seen) && seen.Less(first.FirstPos()) // its links skip that row
		if recreated {
			gone[name] = slices.MinFunc([]segment.Pos{horizon.End(name), first.FirstPos()}, segment.Pos.Compare)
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
		if seen := c.seqOf(c.cursor.Known[name]); from <= seen && seen < c.end {
			certainty = Certain
		}
		losses = append(losses, c.loss(name, from, c.seqOf(end)-1, causeForgotten, certainty))
	}
	return losses
}

// unnamedRows covers the streams that appeared and vanished between two listings. lasts is from the
// horizon, which has a stream only in the chain where it ended.
func (c *chainRead) unnamedRows(lasts map[segment.Chain]segment.Seq, expires bool) []Loss {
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
	certainty := Unattributed
	if expires || c.query.Prefix == "" || c.row.WatermarkSeq >= c.at.Listed {
		certainty = Possible
	}
	return []Loss{c.loss("", c.at.Listed, end-1, causeForgotten, certainty)}
}

// hasExpiryRule reports whether a retention rule may apply to a selected stream.
func (r *run) hasExpiryRule(ctx context.Context) (bool, error) {
	rules, _, err := catalog.ReadPrefixRules(ctx, catalog.StateOf(r.catalog))
	for prefix, age := range rules {
		overlaps := strings.HasPrefix(prefix, r.query.Prefix) || strings.HasPrefix(r.query.Prefix, prefix)
		if overlaps && age != streamops.Forever {
			return true, nil
		}
	}
	return false, err
}
