package schemas

import (
	"sync"
	"time"
)

// lookupKey names a schema. Unless topic is empty, the schema must belong to it.
type lookupKey struct {
	id    int32
	topic string
}

// outcome is the result of a lookup.
type outcome struct {
	schema  *schema
	err     error
	weight  int
	expires time.Time
}

func (o outcome) valid() bool { return time.Now().Before(o.expires) }

// cache evicts random entries to keep their total weight within its capacity.
type cache struct {
	capacity int

	mu      sync.Mutex
	entries map[lookupKey]outcome
	weight  int
}

func (c *cache) get(key lookupKey) (outcome, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	found := c.entries[key]
	return found, found.valid()
}

func (c *cache) put(key lookupKey, o outcome) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = map[lookupKey]outcome{}
	}
	c.remove(key)
	for old := range c.entries {
		if c.weight+o.weight <= c.capacity {
			break
		}
		c.remove(old)
	}
	c.entries[key] = o
	c.weight += o.weight
}

func (c *cache) remove(key lookupKey) {
	c.weight -= c.entries[key].weight
	delete(c.entries, key)
}
