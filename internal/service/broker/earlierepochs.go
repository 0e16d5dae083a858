package broker

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/segment"
)

// liveRowRetry is the pause after a failed search for a chain's live row.
const liveRowRetry = time.Minute

// earlierEpochs caches what is known of closed chains, which can only lose rows. It spares a
// poller a listing of all chains and a read of the bucket per request.
type earlierEpochs struct {
	timedOut atomic.Pointer[time.Time] // when a check last did

	mu       sync.Mutex
	before   segment.Epoch
	chains   [][]catalog.ChainRow
	liveRows map[segment.Chain]liveRow
}

// liveRow is the result of a search for any live row of a closed chain.
type liveRow struct {
	stream  string
	pos     segment.Pos
	none    bool      // a complete scan found no row
	retryAt time.Time // set if the search failed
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

// mayHaveLiveRows is false only if a scan of the chain has no rows. The watermark alone does not
// show that, because trims, deletes and retention rules leave it unchanged.
func (b *Broker) mayHaveLiveRows(ctx context.Context, old *catalog.ChainRow) bool {
	b.earlier.mu.Lock()
	known := b.earlier.liveRows[old.Chain]
	b.earlier.mu.Unlock()
	if known.none {
		return false
	}
	if !old.Closed || time.Now().Before(known.retryAt) || b.isStillLive(ctx, known) || ctx.Err() != nil {
		return true
	}
	found := b.findLiveRow(ctx, old.Chain)
	b.earlier.mu.Lock()
	defer b.earlier.mu.Unlock()
	if b.earlier.liveRows == nil {
		b.earlier.liveRows = map[segment.Chain]liveRow{}
	}
	b.earlier.liveRows[old.Chain] = found
	return !found.none
}

func (b *Broker) isStillLive(ctx context.Context, row liveRow) bool {
	if row.stream == "" {
		return false
	}
	live, err := inLiveRange(ctx, b.catalog, row.stream, row.pos)
	return err == nil && live
}

func (b *Broker) findLiveRow(ctx context.Context, c segment.Chain) liveRow {
	published := ShardSource{Cold: b.reader, Catalog: b.catalog}
	for row, err := range published.RowsWithin(ctx, c, 0, coldload.Bounds{Limit: 1}) {
		if err != nil {
			return liveRow{retryAt: time.Now().Add(liveRowRetry)}
		}
		return liveRow{stream: row.Stream, pos: segment.Pos{Epoch: row.Epoch, Seq: row.Seq}}
	}
	return liveRow{none: true}
}
