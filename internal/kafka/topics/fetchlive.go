package topics

import (
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// liveChecks lets fetches take turns to ask the catalog which rows on the disk are deleted. Each turn
// also serves the fetches that wait, so that their number does not multiply a slow catalog's delay.
type liveChecks struct {
	turn *semaphore.Weighted

	mu      sync.Mutex
	waiting []*liveRequest // the oldest is first
}

// liveRequest is what one round of a fetch needs checked.
type liveRequest struct {
	began      time.Time
	epoch      segment.Epoch
	partitions []*partition
	diskStarts map[broker.Log]segment.Seq
}

func (c *liveChecks) join(r *liveRequest) (leave func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting = append(c.waiting, r)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.waiting = slices.DeleteFunc(c.waiting, func(other *liveRequest) bool { return other == r })
	}
}

// sharing returns own, and then the other requests of its epoch.
func (c *liveChecks) sharing(own *liveRequest) []*liveRequest {
	c.mu.Lock()
	defer c.mu.Unlock()
	requests := []*liveRequest{own}
	for _, r := range c.waiting {
		if r != own && r.epoch == own.epoch {
			requests = append(requests, r)
		}
	}
	return requests
}

// liveAt returns nil unless the catalog was asked about a partition under a lease that is valid
// for a read that began at the given time.
func (s *Service) liveAt(p *partition, began time.Time) *liveRows {
	if live := p.live.Load(); live != nil && s.broker.LeaseValidAt(live.lease, began) {
		return live
	}
	return nil
}

func (f *fetch) checkedLive(p *partition) *liveRows { return f.liveAt(p, f.began) }

// checkLive looks up the trims of a part, and of the later ones that have unread rows.
func (f *fetch) checkLive(ctx context.Context, p *fetchPart, disk segment.Pos) {
	own := f.liveRequestFrom(ctx, p, disk)
	defer f.liveChecks.join(own)()

	limit := f.broker.Delays().ForCatalog(readPatience)
	waiting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := f.liveChecks.turn.Acquire(waiting, 1)
	wakeup.Yield(ctx)
	if err != nil {
		f.unchecked = true
		return
	}
	defer f.liveChecks.turn.Release(1)
	if f.checkedLive(p.open) != nil {
		return
	}
	// Others depend on the query, so the wait does not shorten its limit.
	ctx, cancel = context.WithTimeout(ctx, limit)
	defer cancel()
	f.unchecked = f.loadLive(ctx, f.liveChecks.sharing(own)) != nil
}

func (f *fetch) liveRequestFrom(ctx context.Context, p *fetchPart, disk segment.Pos) *liveRequest {
	r := &liveRequest{began: f.began, epoch: disk.Epoch, diskStarts: map[broker.Log]segment.Seq{p.open.log: disk.Seq}}
	for _, q := range f.parts[p.index:] {
		if len(r.partitions) == topic.Page {
			break
		}
		if q.Err != nil || f.checkedLive(q.open) != nil || q.atEnd(ctx) {
			continue
		}
		if _, known := r.diskStarts[q.open.log]; !known {
			start, err := diskStart(ctx, q.open.log)
			if err != nil || start.Epoch != r.epoch {
				continue // that part makes its own check
			}
			r.diskStarts[q.open.log] = start.Seq
		}
		r.partitions = append(r.partitions, q.open)
	}
	return r
}

// loadLive checks one page of the requests' partitions. More could outlast the time limit in every round.
func (s *Service) loadLive(ctx context.Context, requests []*liveRequest) error {
	var partitions []*partition
	starts := map[string]segment.Seq{}
	for _, r := range requests {
		for _, p := range r.partitions {
			if len(partitions) == topic.Page {
				break
			}
			if _, added := starts[p.stream]; added || s.liveAt(p, r.began) != nil {
				continue
			}
			partitions = append(partitions, p)
			starts[p.stream] = r.diskStarts[p.log]
		}
	}
	lease := s.broker.NewReadLease()
	trims, err := forgotten.TrimsFrom(ctx, s.broker.Catalog(), requests[0].epoch, starts)
	if err != nil {
		return err
	}
	if err := s.hideCleaned(ctx, trims, partitions); err != nil {
		return err
	}
	if err := s.hideErased(ctx, trims, partitions); err != nil {
		return err
	}
	for _, p := range partitions {
		p.live.Store(&liveRows{max(trims[p.stream], starts[p.stream]), lease})
	}
	return nil
}
