package broker

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/segment"
)

const (
	// loadAhead is how far a load may get ahead of its fastest follower.
	loadAhead = 1 << 20
	// While other loads are queued, a load stops once it has run for loadTime, or has waited for
	// its followers for LoadPatience in total.
	loadTime     = 10 * time.Second
	LoadPatience = 100 * time.Millisecond
	// loadAbandoned is how long a load waits for followers that all read nothing.
	loadAbandoned = 30 * time.Second
)

// errLoadStopped makes the followers of a page look for it again.
var errLoadStopped = errors.New("the shared read stopped")

// load is one read of the bucket into a feed's pages.
type load struct {
	feed   *feed
	src    source
	lane   *memlimit.Pool  // limits concurrent loads
	by     *access.Account // of the follower that began it
	before segment.Pos
	since  time.Time
	stop   context.CancelFunc

	outcomes *txn.View // from before the read

	wanted atomic.Int64 // the highest page offset that a follower has requested
	wake   chan struct{}

	// Only run uses these.
	page  *page // being filled; nil once the load has ended
	began time.Time
	idle  time.Duration
	chain segment.Chain
	term  segment.Term
	row   Row // being encoded; a local variable would be allocated for each row
}

// demand lets the load continue to loadAhead after offset. The caller holds the cache's lock.
func (l *load) demand(offset int) {
	if int64(offset) <= l.wanted.Load() {
		return
	}
	l.wanted.Store(int64(offset))
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// reserve announces the next page, so that followers wait for it. The caller holds the cache's lock.
func (l *load) reserve(k pageKey, offset int) {
	l.page = &page{pageKey: k, load: l, offset: offset, ready: make(chan struct{})}
	l.feed.pages[k] = l.page
}

func (l *load) run(ctx context.Context) {
	defer l.stop()
	err := l.read(ctx)
	if ctx.Err() != nil {
		err = errLoadStopped
	}
	l.feed.cache.mu.Lock()
	defer l.feed.cache.mu.Unlock()
	delete(l.feed.loads, l)
	if p := l.page; p != nil {
		l.feed.cache.remove(p)
		p.err, l.page = err, nil
		close(p.ready)
	}
}

func (l *load) read(ctx context.Context) error {
	if l.lane.Acquire(ctx, l.by, 1) != nil {
		return errLoadStopped
	}
	defer l.lane.Release(l.by, 1)
	l.began = time.Now()
	for row, err := range l.src.published(ctx, l.page.from, l.before, l.since) {
		if p := l.page; len(p.rows) > 0 && (err != nil || len(p.data) >= PageBytes || row.Epoch != p.chain.Epoch) {
			l.publish(ctx, p.pos(len(p.rows)-1).Next())
			if l.page == nil || err == nil && !l.awaitDemand(ctx) {
				return errLoadStopped
			}
		}
		if err == nil {
			err = l.add(ctx, &row)
		}
		if err != nil {
			return err
		}
	}
	l.publish(ctx, l.before)
	return nil
}

func (l *load) add(ctx context.Context, row *coldload.ShardRow) error {
	if row.Epoch != l.chain.Epoch {
		if err := l.enterEpoch(ctx, row.Epoch); err != nil {
			return err
		}
	}
	p := l.page
	if p.data == nil && p.offset > 0 { // a long read fills its pages
		p.data = make([]byte, 0, PageBytes+PageBytes/4)
	}
	p.chain, p.term = l.chain, l.term
	l.row = Row{ShardRow: *row, Term: l.term}
	p.add(l.feed.format, &l.row, l.outcomes)
	return nil
}

// enterEpoch finds the term for the rows' tokens: the newest that has begun. The rows were
// absorbed before this query, so no later term can fork before them.
func (l *load) enterEpoch(ctx context.Context, epoch segment.Epoch) (err error) {
	if l.chain, err = l.src.chain(ctx, epoch); err != nil {
		return err
	}
	l.term, err = absorbedTerm(ctx, l.feed.cache.rows.Catalog, l.chain)
	return err
}

// absorbedTerm returns the newest term with an absorbed slot. Its history has every absorbed row.
// The lookup is guarded, because a catalog that was restored since the rows were read has an older term.
func absorbedTerm(ctx context.Context, cat catalog.Catalog, c segment.Chain) (term segment.Term, _ error) {
	terms, err := cat.Terms(witness.Reading(ctx, c), c)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return 0, err
	}
	for i := range terms {
		if terms[i].First != 0 {
			term = max(term, terms[i].Term)
		}
	}
	return term, nil
}

// publish completes the page, and reserves the next unless another load already has.
func (l *load) publish(ctx context.Context, next segment.Pos) {
	l.feed.cache.mu.Lock()
	defer l.feed.cache.mu.Unlock()
	p := l.page
	defer close(p.ready)
	p.next, p.liveAt, l.page = next, l.began, nil
	if ctx.Err() != nil { // whoever stopped the load has removed the page
		p.err = errLoadStopped
		return
	}
	l.feed.cache.insert(p)
	if k := (pageKey{next, p.minTime}); next.Less(l.before) && l.feed.pages[k] == nil {
		l.reserve(k, p.offset+len(p.data))
	}
}

// awaitDemand waits until a follower is near the next page, and reports whether to continue.
func (l *load) awaitDemand(ctx context.Context) bool {
	for began, idle := time.Now(), l.idle; ; l.idle = idle + time.Since(began) {
		if l.lane.HasWaiters() && (l.idle >= LoadPatience || time.Since(l.began) >= loadTime) || time.Since(began) >= loadAbandoned {
			return false
		}
		if int64(l.page.offset)-l.wanted.Load() <= loadAhead {
			return true
		}
		select {
		case <-l.wake:
		case <-time.After(LoadPatience):
		case <-ctx.Done():
			return false
		}
	}
}
