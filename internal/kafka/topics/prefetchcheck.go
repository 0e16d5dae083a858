package topics

import (
	"context"
	"math"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// isLeased reports whether a fetch may return the first chunk of a prefetch without a query.
func (f *fetch) isLeased(v prefetchView) bool {
	if v.leased.Less(v.chunks[0].from) {
		return false
	}
	return f.checked[v.of] || f.broker.LeaseValidAt(v.lease, f.began)
}

// leasedThrough returns how far a plan vouches for rows, if it has confirmed those from first to last.
// Rows are deleted from the start of an epoch, but cleaning can remove any.
func (p *partition) leasedThrough(first, last segment.Pos) segment.Pos {
	if p.record.Load().Configs.compacts() && last.Epoch == first.Epoch {
		return last
	}
	return segment.Pos{Epoch: first.Epoch, Seq: math.MaxInt64}
}

// checkPrefetches renews the lease of a part's prefetch, or discards it. Other prefetches of the log
// share the query, and fetches take turns, so that the members of a group share it too.
func (f *fetch) checkPrefetches(ctx context.Context, p *fetchPart, own prefetchView) {
	ctx, cancel := context.WithTimeout(ctx, f.broker.Delays().ForCatalog(slowRound))
	defer cancel()
	err := f.prefetchChecks.Acquire(ctx, 1)
	if wakeup.Yield(ctx); err == nil {
		defer f.prefetchChecks.Release(1)
		err = f.renewLeases(ctx, f.unleased(p))
	}
	if err != nil {
		f.unchecked = true
		f.prefetches.discard(own, false) // a partitionRead reports the error
	}
}

// unleased returns a page of the prefetches that need a check, or nothing if p's needs none. Those
// that the fetch reads next come first.
func (f *fetch) unleased(p *fetchPart) (views []prefetchView) {
	ps, added := f.prefetches, map[*prefetch]bool{}
	add := func(q *prefetch) {
		if q == nil || len(q.chunks) == 0 || len(views) == topic.Page || added[q] {
			return
		}
		if v := (prefetchView{q.prefetchState, q}); !f.isLeased(v) {
			views, added[q] = append(views, v), true
		}
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if add(ps.byKey[p.prefetchKey()]); len(views) == 0 {
		return nil
	}
	for _, q := range f.sameLog(p, p.index) {
		add(ps.byKey[q.prefetchKey()])
	}
	for _, q := range ps.activeIn(p.open.log) {
		if q.replay.isRecent() {
			add(q)
		}
	}
	return views
}

func (f *fetch) renewLeases(ctx context.Context, views []prefetchView) error {
	if len(views) == 0 {
		return nil
	}
	requests := make([]catalog.PlanRequest, len(views))
	for i, v := range views {
		n := 1
		if v.key.open.record.Load().Configs.compacts() {
			n = min(len(v.chunks), catalog.MaxPage)
		}
		requests[i] = catalog.PlanRequest{Stream: v.key.open.stream, From: v.chunks[0].from, To: v.chunks[n-1].from, Limit: n}
	}
	lease := f.broker.NewReadLease()
	// A prefetch from before an erasure is then outdated, whatever its lease.
	if _, err := f.broker.Erasures().Current(ctx); err != nil {
		return err
	}
	plans, err := streambatch.PlanStreams(ctx, f.broker.Catalog(), requests)
	if err != nil {
		return err
	}
	if f.checked == nil {
		f.checked = map[*prefetch]bool{}
	}
	for i, v := range views {
		switch r, plan := requests[i], &plans[i]; {
		case len(plan.Refs) == 0 || plan.Dead(r.From):
			f.prefetches.discard(v, false)
		case cleanedSince(v.chunks, plan.Refs):
			f.prefetches.discard(v, true)
		default:
			f.prefetches.renew(v.of, lease, v.key.open.leasedThrough(r.From, r.To))
			f.checked[v.of] = true
		}
	}
	return nil
}

func cleanedSince(chunks []prefetchedChunk, now []catalog.Ref) bool {
	return slices.ContainsFunc(now, func(r catalog.Ref) bool { return r.Codec.HasGaps() && !downloadedFrom(chunks, &r) })
}

// downloadedFrom reports whether chunks have a ref's rows from its object and no other. They come
// from several plans, so a cleaning can have replaced the first ones and supplied the later ones.
func downloadedFrom(chunks []prefetchedChunk, r *catalog.Ref) (found bool) {
	for _, c := range chunks {
		if c.from.Less(r.FirstPos()) || r.LastPos().Less(c.from) {
			continue
		}
		if c.object != r.Key {
			return false
		}
		found = true
	}
	return found
}

func (ps *prefetches) renew(p *prefetch, lease broker.ReadLease, through segment.Pos) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	p.lease, p.leased = lease, through
}
