package broker

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// feedTrims caches the trims that a feed's pages are checked against, so that its followers share
// the catalog queries.
type feedTrims struct {
	lock     chan struct{} // held during queries
	loadedAt time.Time
	chains   map[segment.Chain]chainTrims
}

type chainTrims struct {
	watermark segment.Seq
	streams   catalog.Trims
	from      segment.Seq // streams is valid from this row on
}

// isLive reports whether no trim, delete, erasure or retention up to the given time affects a page.
func (f *feed) isLive(ctx context.Context, p *page, at time.Time) (bool, error) {
	if len(p.rows) == 0 || f.checkedSince(p, at) {
		return true, nil
	}
	t := &f.trims
	select {
	case t.lock <- struct{}{}:
		defer func() { <-t.lock }()
		wakeup.Yield(ctx)
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
	if f.checkedSince(p, at) {
		return true, nil
	}
	if t.loadedAt.Before(at) {
		t.loadedAt, t.chains = time.Now(), map[segment.Chain]chainTrims{}
	}
	mask, err := f.cache.erasures.Mask(ctx, p.chain)
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(p.rows, func(r pageRow) bool { return mask.Has(r.stream, r.seq) }) {
		return false, nil
	}
	if live, err := t.check(ctx, f.cache.catalog, p); !live {
		return false, err
	}
	f.cache.mu.Lock()
	defer f.cache.mu.Unlock()
	p.liveAt = t.loadedAt
	return true, nil
}

func (f *feed) checkedSince(p *page, at time.Time) bool {
	f.cache.mu.Lock()
	defer f.cache.mu.Unlock()
	return !p.liveAt.Before(at)
}

func (t *feedTrims) check(ctx context.Context, cat catalog.Catalog, p *page) (bool, error) {
	c, ok := t.chains[p.chain]
	if !ok || p.rows[0].seq < c.from {
		row, err := cat.Chain(ctx, p.chain)
		if err != nil {
			return false, err
		}
		c = chainTrims{watermark: row.WatermarkSeq, streams: catalog.Trims{}, from: p.rows[0].seq}
		t.chains[p.chain] = c
	}
	names := make([]string, len(p.rows))
	for i := range p.rows {
		names[i] = p.rows[i].stream
	}
	if err := forgotten.LoadTrims(ctx, c.streams, cat, segment.Pos{Epoch: p.chain.Epoch, Seq: c.from}, names); err != nil {
		return false, err
	}
	return !slices.ContainsFunc(p.rows, func(r pageRow) bool { return r.seq <= c.watermark || r.seq < c.streams[r.stream] }), nil
}
