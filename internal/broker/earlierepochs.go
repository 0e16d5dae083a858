package broker

import (
	"context"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/segment"
)

// earlierEpochs caches what is known of closed chains, which can only lose rows. It spares a
// poller a listing of all chains and a read of the bucket per request.
type earlierEpochs struct {
	mu       sync.Mutex
	before   segment.Epoch
	chains   [][]catalog.ChainRow
	liveRows map[segment.Chain]liveRow
}

// liveRow is the result of a search for any live row of a closed chain.
type liveRow struct {
	stream string
	pos    segment.Pos
	none   bool // a complete scan found no row
}

// epochsBefore returns the chains of each earlier epoch, by shard. Their watermarks may be stale.
func (b *Broker) epochsBefore(ctx context.Context, e segment.Epoch) ([][]catalog.ChainRow, error) {
	b.earlier.mu.Lock()
	before, cached := b.earlier.before, b.earlier.chains
	b.earlier.mu.Unlock()
	if before == e {
		return cached, nil
	}
	rows, err := b.catalog.Chains(ctx) // sorted by epoch and shard
	if err != nil {
		return nil, err
	}
	var epochs [][]catalog.ChainRow
	closed := true
	for i := 0; i < len(rows) && rows[i].Epoch < e; i++ {
		if i == 0 || rows[i].Epoch != rows[i-1].Epoch {
			epochs = append(epochs, nil)
		}
		epochs[len(epochs)-1] = append(epochs[len(epochs)-1], rows[i])
		closed = closed && rows[i].Closed
	}
	if closed {
		b.earlier.mu.Lock()
		defer b.earlier.mu.Unlock()
		b.earlier.before, b.earlier.chains = e, epochs
	}
	return epochs, nil
}

// hasLiveRows is false only if a scan of the chain has no rows. The watermark alone does not
// show that, because trims, deletes and retention rules leave it unchanged.
func (b *Broker) hasLiveRows(ctx context.Context, old *catalog.ChainRow) (bool, error) {
	b.earlier.mu.Lock()
	known := b.earlier.liveRows[old.Chain]
	b.earlier.mu.Unlock()
	if known.none {
		return false, nil
	}
	if !old.Closed || b.isStillLive(ctx, known) {
		return true, nil
	}
	found, err := b.findLiveRow(ctx, old.Chain)
	if chainread.IsAny(err, coldload.ErrLost, coldload.ErrCorrupt) {
		return true, nil // a scan must report those rows
	}
	if err != nil {
		return false, err
	}
	b.earlier.mu.Lock()
	defer b.earlier.mu.Unlock()
	if b.earlier.liveRows == nil {
		b.earlier.liveRows = map[segment.Chain]liveRow{}
	}
	b.earlier.liveRows[old.Chain] = found
	return !found.none, nil
}

func (b *Broker) isStillLive(ctx context.Context, row liveRow) bool {
	if row.stream == "" {
		return false
	}
	live, err := inLiveRange(ctx, b.catalog, row.stream, row.pos)
	return err == nil && live
}

// inLiveRange reports whether pos is between the stream's first and last live rows of its epoch.
func inLiveRange(ctx context.Context, cat catalog.Catalog, stream string, pos segment.Pos) (bool, error) {
	p, err := cat.Plan(ctx, catalog.PlanRequest{Stream: stream, From: pos, Limit: 1})
	if err != nil || len(p.Refs) == 0 || p.Refs[0].Epoch != pos.Epoch || p.Dead(pos) {
		return false, err
	}
	next := &p.Refs[0]
	return next.First <= pos.Seq || next.PrevLast.Epoch == pos.Epoch && !p.Dead(next.PrevLast), nil
}

func (b *Broker) findLiveRow(ctx context.Context, c segment.Chain) (liveRow, error) {
	for row, err := range b.reader.ScanWithin(ctx, c, 0, coldload.Bounds{Limit: 1}) {
		return liveRow{stream: row.Stream, pos: segment.Pos{Epoch: row.Epoch, Seq: row.Seq}}, err
	}
	return liveRow{none: true}, nil
}
