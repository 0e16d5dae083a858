package feed

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/segment"
)

// feedTrims caches the trims that a feed's pages are checked against, so that its followers share
// the catalog queries.
type feedTrims struct {
	lock     chan struct{} // held during queries
	loadedAt time.Time
	deleted  *chainread.DeletedRows // as of loadedAt
}

// isLive reports whether no trim, delete, erasure or retention up to the given time affects a page.
func (f *feed) isLive(ctx context.Context, p *page, at time.Time) (bool, error) {
	if f.checkedSince(p, at) {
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
		t.loadedAt, t.deleted = time.Now(), f.cache.reader.NewDeletedRows()
	}
	if deleted, err := t.deleted.HasAny(ctx, p.chain, p.rows[0].seq, p.eachRow); deleted || err != nil {
		return false, err
	}
	f.cache.mu.Lock()
	defer f.cache.mu.Unlock()
	p.liveAt = t.loadedAt
	return true, nil
}

// dropOutdated is called for a page with a deleted row. The load's other pages are as old, and so is a read in progress.
func (f *feed) dropOutdated(l *load) {
	f.cache.mu.Lock()
	defer f.cache.mu.Unlock()
	if l.at.State == chainread.Reading {
		l.halt()
	}
	l.dropPages()
}

func (f *feed) checkedSince(p *page, at time.Time) bool {
	f.cache.mu.Lock()
	defer f.cache.mu.Unlock()
	return !p.liveAt.Before(at)
}

func (p *page) eachRow(yield func(stream string, seq segment.Seq) bool) {
	for i := range p.rows {
		if !yield(p.rows[i].stream, p.rows[i].seq) {
			return
		}
	}
}
