package broker

import (
	"container/list"
	"context"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/segment"
)

// Followers do not read the bucket themselves. A load (feedload.go) reads it once and encodes the
// rows into pages, which all followers of that stream or shard write to their connections. A
// follower holds one page at a time and no lock, so a slow one delays no other. If its next page
// has been evicted, it starts another load.

const (
	// PageBytes is small because each stalled connection may keep one evicted page alive.
	PageBytes = 32 << 10
	// pageOverhead and pageRowOverhead approximate the memory used in addition to the encoded rows.
	pageOverhead    = 512
	pageRowOverhead = 48
	pageTagBytes    = 16
	// pageAge and feeds.maxBytes bound how far followers can drift apart and still share a read.
	pageAge = time.Minute
)

// feeds is the page cache of a broker.
type feeds struct {
	mu       sync.Mutex // also guards the mutable fields of each feed, page and load
	rows     *chainread.Reader
	pace     *followPace
	byKey    map[string]*feed
	order    list.List // of loaded pages, oldest first
	bytes    int
	maxBytes int

	// Reads of new rows have their own lane, so that they never queue behind a backlog.
	catchUps, tipLoads *memlimit.Pool
}

// MaxCatchUps and maxTipLoads are the widths of the lanes.
const (
	MaxCatchUps = 8
	maxTipLoads = 32
)

// feed is what the followers of one stream or shard share, in one format.
type feed struct {
	cache   *feeds
	format  Format
	users   int
	pages   map[pageKey]*page
	loads   map[*load]struct{}
	running sync.WaitGroup
	trims   feedTrims
	live    *live // the latest source of new rows, or nil

	// open ends when the process stops. One goroutine watches for that on behalf of all followers.
	open    context.Context
	close   context.CancelFunc
	unwatch func()
}

// pageKey is the read that a page begins: rows before minTime may be missing from it.
type pageKey struct {
	from    segment.Pos // zero means the first live row
	minTime int64
}

// page holds all rows from its key up to next. They belong to one epoch.
type page struct {
	pageKey
	load   *load // nil for a page of live
	live   *live
	offset int // bytes that its load produced before it
	ready  chan struct{}

	// These are immutable once ready is closed.
	next  segment.Pos
	chain segment.Chain
	term  segment.Term
	rows  []pageRow
	tags  []chainread.Tag // of rows, up to the last that has one
	data  []byte
	err   error

	cached   *list.Element
	loadedAt time.Time
	liveAt   time.Time // no row had been trimmed at this time
}

type pageRow struct {
	stream     string
	seq        segment.Seq
	time       int64
	start, end int // in page.data
}

func (p *page) pos(i int) segment.Pos { return segment.Pos{Epoch: p.chain.Epoch, Seq: p.rows[i].seq} }

func (p *page) token(seq segment.Seq) segment.Token {
	return segment.Token{Epoch: p.chain.Epoch, Term: p.term, Seq: seq}
}

func (p *page) add(format Format, row *Row, before *txn.View) {
	if tag := chainread.TagOf(&row.ShardRow, before); tag != (chainread.Tag{}) {
		p.tags = append(append(p.tags, make([]chainread.Tag, len(p.rows)-len(p.tags))...), tag)
	}
	start := len(p.data)
	p.data = format.Append(p.data, row)
	p.rows = append(p.rows, pageRow{stream: row.Stream, seq: row.Seq, time: row.Time, start: start, end: len(p.data)})
}

func (p *page) size() int {
	return pageOverhead + cap(p.data) + pageRowOverhead*cap(p.rows) + pageTagBytes*cap(p.tags)
}

// covers reports whether a read that starts at k can start in this loaded page.
func (p *page) covers(k pageKey) bool {
	first := p.from
	if first == (segment.Pos{}) { // an explicit position before the first live row may be trimmed
		if len(p.rows) == 0 {
			return false
		}
		first = p.pos(0)
	}
	return p.minTime <= k.minTime && !k.from.Less(first) && k.from.Less(p.next)
}

// join returns a source's feed. The last follower to leave stops its loads and frees its pages.
func (c *feeds) join(source string, format Format, stopping <-chan struct{}) (_ *feed, leave func()) {
	key := format.Name + " " + source
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byKey == nil {
		c.byKey = map[string]*feed{}
	}
	f := c.byKey[key]
	if f == nil {
		f = c.newFeed(format, stopping)
		c.byKey[key] = f
	}
	f.users++
	return f, func() {
		c.mu.Lock()
		if f.users--; f.users > 0 {
			c.mu.Unlock()
			return
		}
		delete(c.byKey, key)
		for l := range f.loads {
			l.stop()
		}
		for _, p := range f.pages {
			c.remove(p)
		}
		c.mu.Unlock()
		f.unwatch()
		f.close()
		f.running.Wait()
	}
}

func (c *feeds) newFeed(format Format, stopping <-chan struct{}) *feed {
	f := &feed{cache: c, format: format, pages: map[pageKey]*page{}, loads: map[*load]struct{}{}, trims: feedTrims{lock: make(chan struct{}, 1)}}
	f.open, f.close = context.WithCancel(context.Background())
	f.unwatch = onClose(stopping, f.close)
	return f
}

// onClose calls f if ch is closed before release is called.
func onClose(ch <-chan struct{}, f func()) (release func()) {
	released, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		select {
		case <-ch:
			f()
		case <-released:
		}
	}()
	return func() { close(released); <-done }
}

// remove takes a page out of the cache, if it is there. The caller holds mu.
func (c *feeds) remove(p *page) {
	if p.live != nil {
		p.live.dropOldest()
	} else if pages := p.load.feed.pages; pages[p.pageKey] == p {
		delete(pages, p.pageKey)
	}
	if p.cached != nil {
		c.order.Remove(p.cached)
		p.cached, c.bytes = nil, c.bytes-p.size()
	}
}

// insert adds a loaded page and evicts old ones. The caller holds mu.
func (c *feeds) insert(p *page) {
	p.loadedAt, p.cached = time.Now(), c.order.PushBack(p)
	c.bytes += p.size()
	for c.order.Len() > 1 {
		oldest := c.order.Front().Value.(*page)
		if c.bytes <= c.maxBytes && p.loadedAt.Sub(oldest.loadedAt) < pageAge {
			return
		}
		c.remove(oldest)
	}
}

// page returns the page for k, which may not be ready. If there is none, it runs a new load.
func (f *feed) page(ctx context.Context, k pageKey, newLoad func() *load) *page {
	f.cache.mu.Lock()
	defer f.cache.mu.Unlock()
	if p := f.find(k); p != nil {
		p.load.demand(p.offset)
		return p
	}
	l := newLoad()
	ctx, l.stop = context.WithCancel(context.WithoutCancel(ctx)) // it outlives the follower that starts it
	f.loads[l] = struct{}{}
	l.reserve(k, 0)
	first := l.page
	f.running.Go(func() { l.run(ctx) })
	return first
}

func (f *feed) find(k pageKey) *page {
	if p := f.pages[k]; p != nil {
		return p
	}
	for _, p := range f.pages {
		if p.cached != nil && p.covers(k) {
			return p
		}
	}
	return nil
}

// discard stops a load that a trim has overtaken, and drops its pages.
func (f *feed) discard(l *load) {
	f.cache.mu.Lock()
	defer f.cache.mu.Unlock()
	l.stop()
	for _, p := range f.pages {
		if p.load == l {
			f.cache.remove(p)
		}
	}
}
