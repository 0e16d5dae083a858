package chainread

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

const (
	// recentRefs is the limit of a plan. A longer read of the bucket plans the rest itself.
	recentRefs = 32
	// recentRefBytes is more than a ref takes in recentPlans, and more than the rest of its entry.
	recentRefBytes = 512
)

// recentPlans lets a shard's owner repeat a read with one statement instead of a plan.
// Every read still queries its stream's row and its chain's watermark, because any process can
// delete rows. An entry only spares the search for refs while those are unchanged. Its refs may name
// objects that were compacted since, so they are downloaded only within the plan's TTL.
// It is safe for concurrent use.
type recentPlans struct {
	catalog  catalog.Catalog
	maxBytes int64

	mu       sync.Mutex
	bytes    int64
	byStream map[string]*recentPlan // emptied after cacheAge, so that no purged name stays
}

// recentPlan is immutable. Its plan is zero if the catalog lacked the stream.
type recentPlan struct {
	catalog.Plan
	from      segment.Pos
	requested time.Time
}

// first returns the plan of a stream's first refs from a position on. If the disk has their rows, it
// may lack newer refs, and then has no TTL. repeated means that an earlier read had the same plan.
func (c *recentPlans) first(ctx context.Context, stream string, from, disk segment.Pos) (_ catalog.Plan, repeated bool, _ error) {
	if known := c.get(stream); known != nil && known.maySpare(from, disk) {
		now, err := c.catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, StreamOnly: true})
		if err != nil {
			return now, false, err
		}
		if isAfterPublished(&now.Stream, from) {
			return now, false, nil
		}
		if p, ok := known.reuse(&now, from, disk); ok {
			return p, true, nil
		}
	}
	requested := time.Now()
	p, err := c.catalog.Plan(ctx, catalog.PlanRequest{Stream: stream, From: from, Limit: recentRefs})
	if err == nil || errors.Is(err, catalog.ErrNotFound) {
		c.put(stream, &recentPlan{p, from, requested})
	}
	p.TTL = max(p.TTL-time.Since(requested), 0)
	return p, false, err
}

// reuse returns the plan as first does, if the stream's row allows that.
func (p *recentPlan) reuse(now *catalog.Plan, from, disk segment.Pos) (_ catalog.Plan, ok bool) {
	if !p.isCurrent(now, from) {
		return catalog.Plan{}, false
	}
	reused := p.Plan
	reused.Stream, reused.TTL = now.Stream, 0
	if !p.needsBucket(disk) {
		return reused, true
	}
	reused.TTL = p.TTL - time.Since(p.requested)
	hasNewRefs := p.Stream.Last != now.Stream.Last
	return reused, reused.TTL > 0 && !hasNewRefs
}

// needsBucket requires a plan with a ref.
func (p *recentPlan) needsBucket(disk segment.Pos) bool {
	return segment.Later(p.from, p.Refs[0].FirstPos()).Less(disk)
}

func (p *recentPlan) bytes() int64 {
	if p == nil {
		return 0
	}
	return int64(1+len(p.Refs)) * recentRefBytes
}

// isAfterPublished reports whether a plan from a position has no ref, and depends only on the last row's epoch.
func isAfterPublished(s *catalog.Stream, from segment.Pos) bool {
	return from.Epoch == s.Last.Epoch && s.Last.Less(from)
}

// maySpare predicts whether the stream's row will be enough. A wrong guess costs only time.
func (p *recentPlan) maySpare(from, disk segment.Pos) bool {
	if p.hasRefFor(from) {
		return !p.needsBucket(disk) || time.Since(p.requested) < p.TTL
	}
	wasAbsent := p.Stream.Name == ""
	return wasAbsent || isAfterPublished(&p.Stream, from)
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
		time.AfterFunc(cacheAge, c.clear)
	}
	c.remove(stream)
	if c.bytes+p.bytes() <= c.maxBytes {
		c.byStream[stream] = p
		c.bytes += p.bytes()
	}
}

// forget follows a failed read of the bucket, whose refs a repair may be about to replace.
func (c *recentPlans) forget(stream string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(stream)
}

// remove requires mu.
func (c *recentPlans) remove(stream string) {
	c.bytes -= c.byStream[stream].bytes()
	delete(c.byStream, stream)
}

func (c *recentPlans) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byStream, c.bytes = nil, 0
}
