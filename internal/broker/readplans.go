package broker

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// recentPlanBytes is more than one entry of recentPlans takes.
const recentPlanBytes = 1 << 10

// recentPlans lets a shard's owner find where a read starts with one statement instead of a plan.
// Every read still queries its stream's row and its chain's watermark, because any process can
// delete rows. An entry only spares the search for a ref while those are unchanged, so its ref has
// the right positions, but may name an object that was compacted since. It is safe for concurrent use.
type recentPlans struct {
	catalog    catalog.Catalog
	maxEntries int

	mu       sync.Mutex
	byStream map[string]*recentPlan // emptied after pageAge, so that no purged name stays
}

// recentPlan is a plan of at most one ref. It is zero if the catalog lacked the stream.
type recentPlan struct {
	catalog.Plan
	from segment.Pos
}

// first returns the plan of a stream's first ref from a position on. It may have no TTL.
func (c *recentPlans) first(ctx context.Context, stream string, from segment.Pos) (catalog.Plan, error) {
	if known := c.get(stream); known != nil && known.maySpare(from) {
		now, err := c.catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, StreamOnly: true})
		if err != nil {
			return now, err
		}
		if isAfterPublished(&now.Stream, from) {
			return now, nil
		}
		if known.isCurrent(&now, from) {
			p := known.Plan
			p.Stream = now.Stream
			return p, nil
		}
	}
	p, err := c.catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, From: from, Limit: 1})
	if err == nil || errors.Is(err, catalog.ErrNotFound) {
		c.put(stream, &recentPlan{p, from})
	}
	return p, err
}

// isAfterPublished reports whether a plan from a position has no ref, and depends only on the last row's epoch.
func isAfterPublished(s *catalog.Stream, from segment.Pos) bool {
	return from.Epoch == s.Last.Epoch && s.Last.Less(from)
}

// maySpare predicts whether the stream's row will be enough. A wrong guess costs only time.
func (p *recentPlan) maySpare(from segment.Pos) bool {
	wasAbsent := p.Stream.Name == ""
	return wasAbsent || p.hasRefFor(from) || isAfterPublished(&p.Stream, from)
}

// hasRefFor reports whether the plan was made for a position, and lies in the epoch of the last row.
func (p *recentPlan) hasRefFor(from segment.Pos) bool {
	if p.from != from || len(p.Refs) == 0 {
		return false
	}
	epoch := p.Stream.Last.Epoch
	return p.Refs[0].Epoch == epoch && (from == segment.Pos{} || from.Epoch == epoch)
}

// isCurrent reports whether the stream is still the same, and has lost no row since the plan.
func (p *recentPlan) isCurrent(now *catalog.Plan, from segment.Pos) bool {
	was, is := &p.Stream, &now.Stream
	sameStream := was.ID == is.ID && was.Created.Equal(is.Created) && was.Last.Epoch == is.Last.Epoch
	sameRows := was.LiveFrom == is.LiveFrom && p.LiveIn(is.Last.Epoch) == now.LiveFrom
	return p.hasRefFor(from) && sameStream && sameRows
}

func (c *recentPlans) get(stream string) *recentPlan {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byStream[stream]
}

func (c *recentPlans) put(stream string, p *recentPlan) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byStream == nil {
		c.byStream = map[string]*recentPlan{}
		time.AfterFunc(pageAge, c.clear)
	}
	if len(c.byStream) < c.maxEntries || c.byStream[stream] != nil {
		c.byStream[stream] = p
	}
}

func (c *recentPlans) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byStream = nil
}
