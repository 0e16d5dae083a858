package feed

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/segment"
)

// maxUnpublishedLag is how far a follower can lag the fastest one and still share unpublished rows.
// They are cheap to read again, unlike those of the bucket.
const maxUnpublishedLag = 1 << 20

// errLoadStopped makes the followers of a load look for another.
var errLoadStopped = errors.New("the shared read stopped")

// load is what followers see of one read. The cache's lock guards it, and its methods require that. A filler runs the read.
type load struct {
	feed  *feed
	began time.Time
	stop  context.CancelFunc
	wake  chan struct{} // for the filler, when wanted has grown

	users  int
	owners chainread.Owners // those of a recent follower, because credentials can expire
	wanted int              // the offset of the last page that a follower has requested

	published, unpublished []*page // oldest first
	page                   *page   // the next one
	at                     chainread.Progress
	reported               bool          // at is from the read, and not from the follower that began it
	changed                chan struct{} // closed when page or at has changed
	stopped                bool

	// Rows older than minTime are missing, up to allFrom if that is set.
	minTime int64
	allFrom *segment.Pos
}

// startLoad begins a read at a follower's position.
func (f *follower) startLoad(ctx context.Context) *load {
	l := &load{
		feed: f.feed, began: time.Now(), wake: make(chan struct{}, 1), changed: make(chan struct{}),
		at: chainread.Progress{Next: f.pos, Claim: f.claim}, minTime: f.minTime,
	}
	l.page = &page{load: l, from: f.pos}
	ctx, l.stop = context.WithCancel(wakeup.Of(ctx).Start(f.feed.open, "load")) // it can outlive the follower
	fill := &filler{load: l, task: wakeup.Of(ctx), account: f.Account, format: f.out.Format(), filling: l.page, progress: l.at}
	q := chainread.Query{Stream: f.Of.Stream, Chain: f.Of.Chain, Range: chainread.Range{From: f.pos, Since: f.Range.Since}}
	if f.claim != (segment.Token{}) {
		q.Token = new(f.claim)
	}
	f.feed.loads = append(f.feed.loads, l)
	f.feed.running.Go(func() { fill.run(ctx, q) })
	return l
}

// find reports whether the load has a follower's next rows. A nil page means that it has not read them yet.
func (l *load) find(f *follower) (_ *page, ok bool) {
	pos := f.pos
	if !l.suitsTimeBound(pos, f.minTime) {
		return nil, false
	}
	for _, queue := range [][]*page{l.unpublished, l.published} {
		if p := pageWith(queue, pos); p != nil {
			return p, true
		}
	}
	if l.stopped || !startsIn(pos, l.page.from, l.at.Next) {
		return nil, false
	}
	if !l.at.Next.Less(pos) {
		return nil, true
	}
	// A follower from the end of an idle stream is ahead of a load that has seen no row since. It skips any rows in
	// between, and stays through a takeover or an outage, but not behind a transaction that it would not meet.
	stays := l == f.load && l.at.State != chainread.Held
	isIdle := l.at.State == chainread.Waiting
	sameEpoch := l.at.Next.Epoch == pos.Epoch
	return nil, sameEpoch && (stays || isIdle)
}

// suitsTimeBound rules out a load that lacks rows from a position on, and one that is still reading older rows, which an index would skip.
func (l *load) suitsTimeBound(pos segment.Pos, minTime int64) bool {
	if l.allFrom == nil {
		return minTime == l.minTime
	}
	wantsNoOlderRows := minTime >= l.minTime
	pastOmittedRows := !pos.Less(*l.allFrom)
	return wantsNoOlderRows || pastOmittedRows
}

// demand lets the filler continue to a page.
func (l *load) demand(p *page) {
	if p.offset <= l.wanted {
		return
	}
	l.wanted = p.offset
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// publish adds the next page, which has rows.
func (l *load) publish() {
	c, p := l.feed.cache, l.page
	l.page = &page{load: l, from: p.next(), offset: p.offset + p.size()}
	if l.stopped {
		p.err = errLoadStopped
		return
	}
	c.insert(p)
	for len(l.unpublished) > 1 && l.unpublished[0].offset < l.wanted-maxUnpublishedLag {
		c.removeFirst(&l.unpublished)
	}
}

func (l *load) notify() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// end leaves the read's error on the next page.
func (l *load) end(err error) {
	if l.stopped {
		err = errLoadStopped
	}
	l.page.err = err
	l.halt()
}

// leave stops a load that has lost its last follower.
func (l *load) leave() {
	if l.users--; l.users == 0 {
		l.halt()
	}
}

// halt keeps the published pages. The others could be lost in a takeover that no read would notice.
func (l *load) halt() {
	l.stopped = true
	l.stop()
	l.notify()
	l.feed.cache.removeAll(&l.unpublished)
	l.forgetIfUnused()
}

// discard stops the load and drops its pages.
func (l *load) discard() {
	l.halt()
	l.dropPages()
}

func (l *load) dropPages() {
	l.feed.cache.removeAll(&l.published)
	l.feed.cache.removeAll(&l.unpublished)
}

func (l *load) forgetIfUnused() {
	if l.stopped && len(l.published)+len(l.unpublished) == 0 {
		l.feed.loads = slices.DeleteFunc(l.feed.loads, func(other *load) bool { return other == l })
	}
}
