package journal

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// Barrier represents the transactions that had ended at one moment. Its zero value is final.
type Barrier struct {
	cat catalog.Catalog
	cut *cutSummary
}

// Barrier returns once a cut has every outcome so far. Concurrent callers share a cut.
func (c *Cuts) Barrier(ctx context.Context) (Barrier, error) {
	heads, err := txn.ReadHeads(ctx, c.journal.cat)
	if err != nil || !heads.Used() {
		return Barrier{}, err
	}
	err = c.await(ctx, func(s *cutSummary) bool { return s.has(heads.Lanes[:]...) })
	return Barrier{witness.RegisteredOnly(c.journal.cat), c.stored.Load()}, err
}

// Final reports whether the rows of its transactions are in the bucket, so that no rebuild undoes one.
func (b Barrier) Final(ctx context.Context) (bool, error) {
	if b.cut == nil || len(b.cut.Mirrored) == 0 {
		return true, nil
	}
	open, err := readOpenEnds(ctx, b.cat)
	return err == nil && b.cut.published(open), err
}

// readOpenEnds returns the seq after the published rows of each open chain.
func readOpenEnds(ctx context.Context, cat catalog.Catalog) (map[segment.Chain]segment.Seq, error) {
	rows, err := cat.Chains(ctx)
	open := map[segment.Chain]segment.Seq{}
	for i := range rows {
		if !rows[i].Closed {
			open[rows[i].Chain] = rows[i].NextSeq
		}
	}
	return open, err
}
