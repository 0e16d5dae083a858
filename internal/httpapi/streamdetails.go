package httpapi

import (
	"context"
	"math"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// StreamDetails is what details=true adds to a listed stream.
type StreamDetails struct {
	Shard segment.Shard `json:"shard"` // in the server's epoch
	// Rows and Bytes are estimates if a trim cuts a ref, and lower bounds if Partial is set.
	Rows    int64 `json:"rows"`
	Bytes   int64 `json:"bytes"`
	Partial bool  `json:"partial,omitempty"`
}

// detailRefs bounds the refs that are summed for one stream.
const detailRefs = 1000

func (s *server) detailsOf(ctx context.Context, st *catalog.Stream) (*StreamDetails, error) {
	d := &StreamDetails{Shard: segment.ShardOf(st.Name, s.Shards)}
	if st.Deleted {
		return d, nil
	}
	plan, err := s.Catalog.Plan(ctx, catalog.PlanRequest{Stream: st.Name, Limit: detailRefs})
	if err != nil {
		return nil, err
	}
	for i := range plan.Refs {
		r, share := &plan.Refs[i], 1.0
		if r.Kind == catalog.RefLost {
			continue
		}
		if from := plan.LiveIn(r.Epoch); r.Straddles(from) {
			share = float64(r.Last-from.Seq+1) / float64(r.Last-r.First+1)
		}
		d.Rows += max(1, int64(math.Round(share*float64(r.Rows))))
		d.Bytes += int64(math.Ceil(share * float64(r.Stored)))
	}
	d.Partial = plan.More
	return d, nil
}
