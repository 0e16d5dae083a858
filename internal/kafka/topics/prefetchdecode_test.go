package topics

import (
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func TestReplayKeepsLargeChunksCompressed(t *testing.T) {
	effort.Long(t)
	const partitions, uploads, frames, rowsPerFrame, rowBytes = 4, 3, 4, 40, 8 << 10
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.startIdle()
		w.create("orders", partitions)
		for range uploads {
			for i := range int32(partitions * frames) {
				rows := make([]segment.Row, rowsPerFrame)
				for j := range rows {
					rows[j] = segment.Row{Time: time.Now().UnixNano(), Payload: make([]byte, rowBytes)}
				}
				sitetest.Must(w.Log.Append(t.Context(), ordersStream(i%partitions), rows, localtier.AckLocal))(t)
			}
			x.Must(w.Log.Flush(t.Context()))
		}
		w.Stop()
		x.Audit()
		// The smaller limit holds all compressed chunks, but no decoded frame.
		for _, limit := range []int64{256 << 10, maxPrefetched} {
			for _, from := range []int64{0, 170} {
				w, req := x.startIdle(), fetchOfAll(partitions)
				w.prefetches.mu.Lock()
				w.prefetches.limit = limit
				w.prefetches.mu.Unlock()
				req.MaxBytes = 900 << 10
				w.replay(req, from, uploads*frames*rowsPerFrame, 0)
				// Each partition needs its footer and its chunks, and a lookup of its first offset.
				if queries, gets := x.Queries.Swap(0), x.Gets.Swap(0); queries > 20 || gets > 3*partitions {
					t.Errorf("limit %d, from %d: %d queries and %d GETs", limit, from, queries, gets)
				}
				w.replay(req, 0, 1, 0)
				w.wantNoPrefetches()
				x.Queries.Store(0)
				x.Gets.Store(0)
				w.Stop()
			}
		}
	})
}
