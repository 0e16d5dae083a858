package erasesearch

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/segment"
)

// finishedSearch is what an erasure stores about its search.
type finishedSearch struct {
	at      time.Time
	records []erasure.SearchRecord
}

// describeSearch notes which rows of a selection are readable. It follows the search, which a trim may have overtaken.
func (x *Searcher) describeSearch(ctx context.Context, q Search) (finishedSearch, error) {
	now, err := x.cat.Now(ctx)
	if err != nil {
		return finishedSearch{}, err
	}
	done := finishedSearch{at: now.UTC()}
	if q.NewMatch == nil { // a position cannot name a deleted row
		return done, nil
	}
	r, err := x.describeChains(ctx, q.Stream, done.at)
	if err != nil {
		return done, err
	}
	for _, part := range q.eachSelection() {
		r.Selection = erasure.OfStream(part.Stream)
		if part.Stream == "" {
			r.Selection = erasure.OfPrefix(part.Prefixes[0])
		}
		if r.Streams, err = x.firstLiveRows(ctx, part); err != nil {
			return done, fmt.Errorf("list the searched streams: %w", err)
		}
		done.records = append(done.records, r)
	}
	return done, nil
}

// eachSelection returns a Search for the stream, or for each prefix.
func (q Search) eachSelection() (parts []Search) {
	if q.Stream != "" {
		return []Search{{Stream: q.Stream}}
	}
	for _, prefix := range q.Prefixes {
		parts = append(parts, Search{Prefixes: []string{prefix}})
	}
	return parts
}

// describeChains returns a record without streams. With a stream, it has only that one's chains.
func (x *Searcher) describeChains(ctx context.Context, stream string, now time.Time) (erasure.SearchRecord, error) {
	r := erasure.SearchRecord{At: now}
	chains, err := x.cat.Chains(ctx)
	if err != nil {
		return r, err
	}
	var sel selectedStreams
	if sel.epochs, err = x.cat.Topologies(ctx); err != nil {
		return r, err
	}
	for i := range sel.epochs {
		if top := &sel.epochs[i]; top.State != catalog.TopologyOpening {
			r.Epoch = max(r.Epoch, top.Epoch)
		}
	}
	for i := range chains {
		c := &chains[i]
		selected := stream == "" || c.Chain == sel.chainOf(stream, c.Epoch)
		if !selected || c.Epoch != r.Epoch && c.WatermarkSeq == 0 {
			continue
		}
		ended := c.Term
		if running := !c.Closed && now.Before(c.LeaseEnd); running {
			ended--
		}
		r.Chains = append(r.Chains, erasure.SearchedChain{Epoch: c.Epoch, Shard: c.Shard, Next: c.NextSeq, Expired: c.WatermarkSeq, Ended: ended})
	}
	return r, nil
}

// firstLiveRows uses the refs, because a stream that was forgotten and created again has no trim.
func (x *Searcher) firstLiveRows(ctx context.Context, q Search) (map[erasure.Tag]segment.Pos, error) {
	var requests []catalog.PlanRequest
	err := x.eachSelected(ctx, &selectedStreams{query: q}, func(s *catalog.Stream) {
		if !s.Deleted {
			requests = append(requests, catalog.PlanRequest{Stream: s.Name, Limit: 1})
		}
	})
	if err != nil {
		return nil, err
	}
	first := make(map[erasure.Tag]segment.Pos, len(requests))
	for page := range slices.Chunk(requests, batchSize) {
		plans, err := streambatch.PlanStreams(ctx, x.cat, page)
		if err != nil {
			return nil, err
		}
		for i := range plans {
			if p := &plans[i]; len(p.Refs) > 0 {
				first[erasure.TagOf(page[i].Stream)] = segment.Later(p.Refs[0].FirstPos(), p.LiveIn(p.Refs[0].Epoch))
			}
		}
	}
	return first, nil
}
