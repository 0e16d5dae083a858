package broker

import (
	"context"
	"errors"
	"sort"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// Followers that have caught up share one source of new rows: a reader of the local log, or one
// request to the owner. It encodes each row once, into a short list of pages. A follower that falls
// behind those pages reads the missing rows itself.

const (
	// liveBytes is how far a follower can fall behind and still share new rows.
	liveBytes = 1 << 20
	// liveRetry separates attempts to start the same source, and limits the wait for one to start.
	liveRetry = time.Second
)

// liveOrigin is where a feed's new rows come from.
type liveOrigin struct {
	chain segment.Chain
	log   Log // none if the rows come from owner
	owner string
}

// live has the newest rows of a feed, from one term of one chain. The feeds' lock guards it.
type live struct {
	liveOrigin
	feed    *feed
	began   time.Time
	stop    context.CancelFunc
	started chan struct{} // closed once term is set; 0 means that it failed to start
	term    segment.Term

	from, next segment.Pos // pages has every row from one up to the other
	pages      []*page
	bytes      int
	changed    chan struct{} // closed when a page is added, or it ends
	ended      bool

	// Only the goroutine that fills it uses these, or else a pacedLive under its lock.
	filling *page
	row     Row
}

// liveFrom returns the feed's new rows from an origin, or nil if they are not available now.
func (f *feed) liveFrom(ctx context.Context, origin liveOrigin, fill func(context.Context, *live)) *live {
	f.cache.mu.Lock()
	l := f.live
	if l == nil || l.liveOrigin != origin || l.ended && time.Since(l.began) >= liveRetry {
		if l != nil {
			l.stop()
		}
		l = f.startLive(wakeup.Of(ctx), origin, fill)
	}
	f.cache.mu.Unlock()
	select {
	case <-l.started:
	case <-ctx.Done():
	case <-time.After(time.Until(l.began.Add(liveRetry))):
	}
	wakeup.Yield(ctx)
	f.cache.mu.Lock()
	defer f.cache.mu.Unlock()
	if l.term == 0 || l.ended {
		return nil
	}
	return l
}

func (f *feed) startLive(task wakeup.Task, origin liveOrigin, fill func(context.Context, *live)) *live {
	ctx, stop := context.WithCancel(task.Start(f.open, "live"))
	l := &live{liveOrigin: origin, feed: f, began: time.Now(), stop: stop, started: make(chan struct{}), changed: make(chan struct{})}
	f.live = l
	f.running.Go(func() {
		defer stop()
		fill(ctx, l)
		f.cache.mu.Lock()
		defer f.cache.mu.Unlock()
		if l.term == 0 {
			close(l.started)
		}
		l.ended = true
		close(l.changed)
		for len(l.pages) > 0 { // its followers read what they still lack from the next source
			f.cache.remove(l.pages[0])
		}
	})
	return l
}

func (l *live) start(term segment.Term, from segment.Pos) {
	l.feed.cache.mu.Lock()
	defer l.feed.cache.mu.Unlock()
	l.term, l.from, l.next = term, from, from
	close(l.started)
}

// add encodes a row that had not been trimmed at liveAt.
func (l *live) add(row *coldload.ShardRow, liveAt time.Time, before *txn.View) {
	if l.filling == nil {
		l.filling = &page{live: l, chain: l.chain, term: l.term, liveAt: liveAt}
	}
	l.row = Row{ShardRow: *row, Term: l.term}
	if l.filling.add(l.feed.format, &l.row, before); len(l.filling.data) >= PageBytes {
		l.publish(0)
	}
	l.row = Row{}
}

// publish passes the added rows to the followers. If next is set, no other row is before it.
func (l *live) publish(next segment.Seq) {
	c, p := l.feed.cache, l.filling
	c.mu.Lock()
	defer c.mu.Unlock()
	if next != 0 {
		l.next = segment.Later(l.next, segment.Pos{Epoch: l.chain.Epoch, Seq: next})
	}
	if p == nil {
		return
	}
	l.next = segment.Later(l.next, p.pos(len(p.rows)-1).Next())
	p.next, l.filling = l.next, nil
	l.pages, l.bytes = append(l.pages, p), l.bytes+p.size()
	c.insert(p)
	for l.bytes > liveBytes && len(l.pages) > 1 {
		c.remove(l.pages[0])
	}
	deliveries := l.feed.users
	if l.log.Exists() {
		deliveries-- // the log's watcher has counted one
	}
	c.pace.charge(max(deliveries, 0))
	close(l.changed)
	l.changed = make(chan struct{})
}

// dropOldest is called by the cache, which removes pages in the order in which they were added.
func (l *live) dropOldest() {
	p := l.pages[0]
	l.pages[0] = nil
	l.pages, l.bytes, l.from = l.pages[1:], l.bytes-p.size(), p.next
}

// liveStep is what a follower does next.
type liveStep struct {
	page    *page           // send this page,
	missing segment.Pos     // or else read the rows before this position elsewhere,
	changed <-chan struct{} // or else wait;
	end     segment.Pos     // otherwise the source has ended, with no row left before this position
}

func (l *live) stepAt(pos segment.Pos) liveStep {
	l.feed.cache.mu.Lock()
	defer l.feed.cache.mu.Unlock()
	i := sort.Search(len(l.pages), func(i int) bool { return pos.Less(l.pages[i].next) })
	switch {
	case pos.Less(l.from) && l.ended:
		return liveStep{}
	case pos.Less(l.from):
		return liveStep{missing: l.from}
	case i < len(l.pages):
		return liveStep{page: l.pages[i]}
	case l.ended:
		return liveStep{end: l.next}
	}
	return liveStep{changed: l.changed}
}

// fillFromLog reads each new row of a source from the local log.
func (b *Broker) fillFromLog(ctx context.Context, l *live, src source) {
	sub, first, err := b.watchers.subscribe(ctx, l.log, src.stream())
	if err != nil {
		return
	}
	defer sub.Close()
	l.start(l.log.term, l.log.pos(first))
	for atTip := time.Now(); ; {
		keptUp := time.Since(atTip) < chainread.TrimCheckEvery
		from, next, ok := sub.wait(ctx)
		if !ok {
			l.publish(from)
			return
		}
		// Only a published row can be trimmed, so one that is read at once is live.
		liveAt := atTip
		if atTip = time.Now(); keptUp {
			liveAt = atTip
		}
		before := b.Outcomes().Cached()
		for row, err := range l.log.disk().Rows(ctx, src.stream(), from, next-1) {
			if err != nil {
				return
			}
			l.add(&row, liveAt, before)
		}
		l.publish(next)
	}
}

// fillFromOwner follows a source at its owner, from the end of its published rows.
func (s *Session) fillFromOwner(ctx context.Context, l *live, src source) {
	ctx, stop := s.peers.whileOwner(ctx, l.chain, l.owner)
	defer stop()
	t, err := src.tip(ctx)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return
	}
	up, err := s.peers.remote.Read(ctx, l.owner, s.caller, RemoteRead{Stream: src.stream(), Chain: l.chain, Range: Range{From: t.next}, Follow: true})
	if err != nil {
		return
	}
	defer up.Close()
	if start := up.Start(); start.Term != 0 && start.Chain == l.chain {
		l.start(start.Term, t.next)
	}
	out := &pacedLive{live: l, task: wakeup.Of(ctx)}
	defer out.endPause()
	for l.term != 0 {
		row, err := up.Next()
		s.announceRelayed(src.stream(), err)
		// An older server continues from the bucket after it has lost the shard.
		if err != nil || row.Epoch != l.chain.Epoch || row.Term > l.term {
			return
		}
		out.add(&row.ShardRow, s.Outcomes().Cached(), up.Buffered())
	}
}

// pacedLive publishes an owner's rows at this process's pace. The owner counts all followers here as
// one, so it may send each row on its own. A timer ends the pause, because the read of the next row blocks.
type pacedLive struct {
	live *live
	task wakeup.Task

	mu        sync.Mutex
	published time.Time
	timer     *time.Timer // nil unless rows are waiting for it
}

// add takes a row. more means that the next one has arrived already.
func (p *pacedLive) add(row *coldload.ShardRow, before *txn.View, more bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.live.add(row, time.Now(), before)
	if more || p.timer != nil {
		return
	}
	pause := p.live.feed.cache.pace.pause(p.published)
	if pause == 0 {
		p.publish()
		return
	}
	p.timer = time.AfterFunc(pause, func() {
		wakeup.Yield(p.task.Start(context.Background(), "pace"))
		p.endPause()
	})
}

// endPause publishes the rows that are waiting for the timer, if there are any.
func (p *pacedLive) endPause() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.timer == nil {
		return
	}
	p.timer.Stop()
	p.timer = nil
	p.publish()
}

// publish requires mu.
func (p *pacedLive) publish() {
	p.live.publish(0)
	p.published = time.Now()
}
