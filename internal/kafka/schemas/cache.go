package schemas

import (
	"time"

	"github.com/maypok86/otter/v2"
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

// cache keeps the total weight of its entries within a capacity. Outcomes carry their own expiry,
// because the library's would need a goroutine, which a Registry has no Close to stop.
type cache struct {
	entries *otter.Cache[lookupKey, outcome]
}

func newCache(capacity int) cache {
	return cache{otter.Must(&otter.Options[lookupKey, outcome]{
		MaximumWeight: uint64(capacity),
		Weigher:       func(_ lookupKey, o outcome) uint32 { return uint32(min(o.weight, capacity)) }, // a heavier one would never be kept
		Executor:      func(evict func()) { evict() },
	})}
}

func (c cache) get(key lookupKey) (outcome, bool) {
	found, _ := c.entries.GetIfPresent(key) // the zero outcome has expired
	return found, found.valid()
}
