package catalog

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/segment"
)

// ChainReader is what an EpochOrder reads. Two chains are ordered only where a stream with live
// rows in the older one belongs to the newer one.
type ChainReader interface {
	SlotPager
	Chain(ctx context.Context, c segment.Chain) (ChainRow, error)
	ChainRefs(ctx context.Context, c segment.Chain, from segment.Seq, limit int) ([]Ref, error)
}

// EpochOrder makes retention delete a stream's oldest rows first, across epochs:
//
//   - a chain expires nothing while an older chain has live rows of its streams (Blocker);
//   - the limits and the floor of an older chain count the rows that follow in newer chains
//     (Newer), so the older chain empties by the time a newer one exceeds them.
//
// Older chains are closed and only lose rows, so a chain without a blocker never gets one,
// and the check needs no transaction. An EpochOrder serves one pass on one goroutine.
type EpochOrder struct {
	cat    ChainReader
	epochs []Topology
	totals map[segment.Chain]volume
}

type volume struct {
	rows  uint64
	bytes int64
}

// NewEpochOrder takes all epochs of the deployment, oldest first.
func NewEpochOrder(cat ChainReader, epochs []Topology) *EpochOrder {
	return &EpochOrder{cat: cat, epochs: epochs, totals: map[segment.Chain]volume{}}
}

// Blocker returns a chain of an older epoch whose rows must expire before any row of c.
func (o *EpochOrder) Blocker(ctx context.Context, c segment.Chain) (older segment.Chain, blocked bool, err error) {
	for _, older := range o.related(c) {
		if older.Epoch > c.Epoch {
			break
		}
		row, err := o.cat.Chain(ctx, older)
		if err != nil {
			return older, false, fmt.Errorf("read chain %s: %w", older, err)
		}
		if found, err := o.successors(ctx, &row, []segment.Chain{c}); err != nil || len(found) > 0 {
			return older, err == nil, err
		}
	}
	return segment.Chain{}, false, nil
}

// Newer returns how many live rows and bytes follow a chain in newer epochs. Where its
// streams continue in several chains, the largest counts.
func (o *EpochOrder) Newer(ctx context.Context, row *ChainRow) (rows uint64, bytes int64, err error) {
	var candidates []segment.Chain
	for _, c := range o.related(row.Chain) {
		if c.Epoch > row.Epoch {
			candidates = append(candidates, c)
		}
	}
	found, err := o.successors(ctx, row, candidates)
	if err != nil {
		return 0, 0, err
	}
	for _, c := range found {
		v, err := o.total(ctx, c)
		if err != nil {
			return 0, 0, err
		}
		rows, bytes = max(rows, v.rows), max(bytes, v.bytes)
	}
	return rows, bytes, nil
}

// total is the live volume of a chain and of what follows it.
func (o *EpochOrder) total(ctx context.Context, c segment.Chain) (volume, error) {
	v, ok := o.totals[c]
	if ok {
		return v, nil
	}
	row, err := o.cat.Chain(ctx, c)
	if err != nil {
		return v, fmt.Errorf("read chain %s: %w", c, err)
	}
	slots, err := RetentionSlots(ctx, o.cat, &row)
	if err != nil {
		return v, fmt.Errorf("read the slots of chain %s: %w", c, err)
	}
	if v.rows, v.bytes, err = o.Newer(ctx, &row); err != nil {
		return v, err
	}
	v.rows += unexpiredRows(&row)
	for i := range slots {
		if !slots[i].Void {
			v.bytes += max(0, slots[i].Bytes)
			v.rows -= min(slots[i].Uncounted, v.rows)
		}
	}
	o.totals[c] = v
	return v, nil
}

// related lists the chains of other epochs that can share a stream with c, oldest first.
func (o *EpochOrder) related(c segment.Chain) (out []segment.Chain) {
	var shards uint32
	for i := range o.epochs {
		if o.epochs[i].Epoch == c.Epoch {
			shards = o.epochs[i].Shards
		}
	}
	for i := range o.epochs {
		if t := &o.epochs[i]; t.Epoch != c.Epoch {
			for _, s := range Feeding(t.Shards, shards, c.Shard) {
				out = append(out, segment.Chain{Epoch: t.Epoch, Shard: s})
			}
		}
	}
	return out
}

// successors returns the candidates to which a stream with unexpired rows in row belongs.
// A rewrite between two pages hides no stream, because it keeps the end of its last ref.
func (o *EpochOrder) successors(ctx context.Context, row *ChainRow, candidates []segment.Chain) (found []segment.Chain, err error) {
	const page = 256 // most chains reach every candidate within one page
	if unexpiredRows(row) == 0 {
		return nil, nil
	}
	pending := make(map[segment.Chain]bool, len(candidates))
	for _, c := range candidates {
		pending[c] = true
	}
	for from := row.WatermarkSeq + 1; len(pending) > 0; {
		refs, err := o.cat.ChainRefs(ctx, row.Chain, from, page)
		if err != nil {
			return nil, fmt.Errorf("read the refs of chain %s: %w", row.Chain, err)
		}
		for i := range refs {
			for j := range o.epochs {
				t := &o.epochs[j]
				if c := (segment.Chain{Epoch: t.Epoch, Shard: segment.ShardOf(refs[i].Stream, t.Shards)}); pending[c] {
					delete(pending, c)
					found = append(found, c)
				}
			}
		}
		if len(refs) < page {
			break
		}
		from = refs[page-1].Last + 1
	}
	return found, nil
}

func unexpiredRows(row *ChainRow) uint64 { return uint64(max(row.NextSeq, 1) - 1 - row.WatermarkSeq) }
