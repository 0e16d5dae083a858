package coldload

import (
	"container/list"
	"sync"
	"time"
	"weak"
)

// cache keeps immutable values for keepFor, and evicts those that expire first when it is full. A timer
// drops the expired ones, so that an idle Reader keeps nothing of a deleted stream. It is safe for
// concurrent use.
//
// It does not use otter, for three reasons. otter prefers chunks that all readers have passed to new
// ones. Its eviction is random, so one simulator seed would no longer give one run. Its expiry needs
// a goroutine, which a Reader has no Close to stop.
type cache[K comparable, V any] struct {
	maxWeight  int64
	minEntries int              // are kept whatever their weight
	compare    func(a, b K) int // if set, it orders the entries that expire at the same time

	mu     sync.Mutex
	byKey  map[K]*list.Element
	order  list.List // of *cacheEntry, by expiry
	weight int64
	timed  bool // expire is scheduled
}

type cacheEntry[K comparable, V any] struct {
	key     K
	value   V
	weight  int64
	expires time.Time
}

func (*cache[K, V]) entry(e *list.Element) *cacheEntry[K, V] { return e.Value.(*cacheEntry[K, V]) }

// get returns a value, or the zero value.
func (c *cache[K, V]) get(key K) (value V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e, _ := c.find(key); e != nil {
		return c.entry(e).value
	}
	return value
}

// renew is get, and keeps the value for keepFor from now.
func (c *cache[K, V]) renew(key K) (value V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, now := c.find(key)
	if e == nil {
		return value
	}
	c.setExpiry(e, now)
	return c.entry(e).value
}

// find checks the expiry itself, so that no result depends on when the timer runs. It requires mu.
func (c *cache[K, V]) find(key K) (e *list.Element, now time.Time) {
	if e = c.byKey[key]; e == nil {
		return nil, now
	}
	now = time.Now()
	if !now.Before(c.entry(e).expires) {
		return nil, now
	}
	return e, now
}

// put adds or replaces a value.
func (c *cache[K, V]) put(key K, value V, weight int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.byKey[key]; old != nil {
		c.remove(old)
	}
	if c.byKey == nil {
		c.byKey = map[K]*list.Element{}
	}
	e := c.order.PushBack(&cacheEntry[K, V]{key: key, value: value, weight: weight})
	c.setExpiry(e, time.Now())
	c.byKey[key] = e
	c.weight += weight
	for c.weight > c.maxWeight && len(c.byKey) > c.minEntries {
		c.remove(c.order.Front())
	}
	if !c.timed {
		c.timed = true
		c.expireAfter(keepFor)
	}
}

// setExpiry also moves the entry to its place in the order. It requires mu.
func (c *cache[K, V]) setExpiry(e *list.Element, now time.Time) {
	moved := c.entry(e)
	moved.expires = now.Add(keepFor)
	c.order.MoveToBack(e)
	for c.compare != nil && e.Prev() != nil {
		previous := c.entry(e.Prev())
		if !previous.expires.Equal(moved.expires) || c.compare(previous.key, moved.key) < 0 {
			return
		}
		c.order.MoveBefore(e, e.Prev())
	}
}

// expireAfter schedules expire. Some Readers serve a single read, so the timer must not keep their
// values in memory.
func (c *cache[K, V]) expireAfter(d time.Duration) {
	pointer := weak.Make(c)
	time.AfterFunc(d, func() {
		if alive := pointer.Value(); alive != nil {
			alive.expire()
		}
	})
}

// expire drops the expired entries, and schedules itself for the next one.
func (c *cache[K, V]) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for e := c.order.Front(); e != nil; e = c.order.Front() {
		if left := time.Until(c.entry(e).expires); left > 0 {
			c.expireAfter(left)
			return
		}
		c.remove(e)
	}
	c.timed, c.byKey = false, nil
}

// remove requires mu.
func (c *cache[K, V]) remove(e *list.Element) {
	removed := c.entry(e)
	c.order.Remove(e)
	delete(c.byKey, removed.key)
	c.weight -= removed.weight
}
