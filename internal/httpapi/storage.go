package httpapi

import (
	"context"
	"net/http"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/segment"
)

// inventoryRoute is a route that answers from the catalog alone.
func inventoryRoute[T any](s *server, pattern string, answer func(*http.Request, catalog.Catalog) (T, error), query ...string) route {
	serve := s.unary(func(w http.ResponseWriter, r *http.Request) {
		out, err := answer(r, s.Broker.Catalog())
		if err != nil {
			s.fail(w, r, err)
			return
		}
		reply(w, http.StatusOK, out)
	})
	return route{Route: Route{http.MethodGet, pattern, ScopeRead}, serve: serve, query: append([]string{}, query...), gives: jsonType}
}

type storageOut struct {
	LiveBytes int64          `json:"live_bytes"`
	Shards    []settledShard `json:"shards"`
	Price     float64        `json:"dollars_per_gib_month"`
}

type settledShard struct {
	Epoch      segment.Epoch `json:"epoch"`
	Shard      segment.Shard `json:"shard"`
	SettledSeq segment.Seq   `json:"settled_seq"`
}

func (s *server) storage(r *http.Request, cat catalog.Catalog) (storageOut, error) {
	ctx, out := r.Context(), storageOut{Shards: []settledShard{}, Price: health.GiBMonthPrice}
	chains, err := cat.Chains(ctx)
	if err != nil {
		return out, err
	}
	tops, err := cat.Topologies(ctx)
	if err != nil {
		return out, err
	}
	settles := map[segment.Epoch]bool{}
	for i := range tops {
		settles[tops[i].Epoch] = tops[i].Settle
	}
	for i := range chains {
		c := &chains[i]
		seq, err := settledSeq(ctx, cat, c, settles[c.Epoch])
		if err != nil {
			return out, err
		}
		out.Shards = append(out.Shards, settledShard{c.Epoch, c.Shard, seq})
	}
	out.LiveBytes, err = cat.LiveBytes(ctx)
	return out, err
}

// settledSeq is the last seq before the chain's first unsettled slot.
func settledSeq(ctx context.Context, cat catalog.Catalog, c *catalog.ChainRow, settles bool) (segment.Seq, error) {
	last, unsettled := max(c.NextSeq, 1)-1, c.Rewritten
	if unsettled >= c.AbsorbedEnd {
		return last, nil
	}
	if settles { // a consumer can hold Rewritten back, so look for the first pending task
		pending, err := cat.MarkersOf(ctx, catalog.DutySettle, catalog.SettleID(c.Chain, 0), 1)
		if err != nil || len(pending) == 0 {
			return last, err
		}
		chain, id, err := catalog.ParseSettleID(pending[0].ID)
		if err != nil || chain != c.Chain {
			return last, err
		}
		unsettled = id
	}
	slots, err := cat.Slots(ctx, c.Chain, unsettled, 1)
	if err != nil || len(slots) == 0 {
		return last, err
	}
	return max(slots[0].First, 1) - 1, nil
}
