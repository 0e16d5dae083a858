package feed

import (
	"container/list"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/memlimit"
)

const (
	// pageAge and the cache's size bound how far followers can drift apart and still share a read.
	pageAge = time.Minute
	// MaxCatchUps and maxTipLoads limit the concurrent reads of the bucket.
	MaxCatchUps = 8
	maxTipLoads = 32
)

// Cache has the feeds of one process. It is safe for concurrent use.
type Cache struct {
	reader   *chainread.Reader
	stopping <-chan struct{}
	maxBytes int
	// Reads of new rows have a limit of their own, so that they never queue behind a backlog.
	catchUps, tipLoads *memlimit.Pool

	mu    sync.Mutex // also guards the mutable fields of each feed and page, and the shared ones of each load
	byKey map[feedKey]*feed
	order list.List // of loaded pages, oldest first
	bytes int
}

// NewCache returns a cache whose followers end with ErrStopping once stopping is closed.
func NewCache(r *chainread.Reader, heap memlimit.Heap, stopping <-chan struct{}) *Cache {
	return &Cache{
		reader: r, stopping: stopping, maxBytes: heap.FollowerPages(), byKey: map[feedKey]*feed{},
		catchUps: memlimit.NewSlots(MaxCatchUps, access.Reads), tipLoads: memlimit.NewSlots(maxTipLoads, access.Reads),
	}
}

// Usage returns the size of the cached pages, and how many loads are reading a backlog.
func (c *Cache) Usage() (bytes, catchUps int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes, int(c.catchUps.Used())
}

type feedKey struct {
	chainread.Selection
	format string
}

// feed is what the followers of one stream or shard share, in one format.
type feed struct {
	cache *Cache
	of    chainread.Selection
	trims feedTrims

	users   int
	loads   []*load // oldest first; one that has ended stays while it has pages
	running sync.WaitGroup

	// open ends when the process stops. One goroutine watches for that on behalf of all followers.
	open    context.Context
	close   context.CancelFunc
	unwatch func()
}

// join returns a feed. The last follower to leave stops its loads and frees its pages.
func (c *Cache) join(of chainread.Selection, format string) (_ *feed, leave func()) {
	key := feedKey{of, format}
	c.mu.Lock()
	defer c.mu.Unlock()
	f := c.byKey[key]
	if f == nil {
		f = &feed{cache: c, of: of, trims: feedTrims{lock: make(chan struct{}, 1)}}
		f.open, f.close = context.WithCancel(context.Background())
		f.unwatch = chainread.OnClose(c.stopping, f.close)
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
		for _, l := range slices.Clone(f.loads) {
			l.discard()
		}
		c.mu.Unlock()
		f.unwatch()
		f.close()
		f.running.Wait()
	}
}

// insert adds a loaded page and evicts old ones. The caller holds mu.
func (c *Cache) insert(p *page) {
	queue := p.queue()
	*queue = append(*queue, p)
	p.loadedAt, p.cached = time.Now(), c.order.PushBack(p)
	c.bytes += p.size()
	for c.order.Len() > 1 {
		oldest := c.order.Front().Value.(*page)
		if c.bytes <= c.maxBytes && p.loadedAt.Sub(oldest.loadedAt) < pageAge {
			return
		}
		c.removeFirst(oldest.queue())
	}
}

// removeFirst takes the oldest page of one of a load's queues out of the cache. The caller holds mu.
func (c *Cache) removeFirst(queue *[]*page) {
	p := (*queue)[0]
	(*queue)[0] = nil
	*queue = (*queue)[1:]
	c.order.Remove(p.cached)
	c.bytes -= p.size()
	p.load.forgetIfUnused()
}

// removeAll is removeFirst for a whole queue.
func (c *Cache) removeAll(queue *[]*page) {
	for len(*queue) > 0 {
		c.removeFirst(queue)
	}
}
