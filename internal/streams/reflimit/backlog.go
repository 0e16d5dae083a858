package reflimit

import (
	"slices"
	"sync"
	"time"
)

const (
	// MaxInterval is far below the timeouts of clients, so a missing auditor fails no append.
	MaxInterval = 2 * time.Second
	// The interval grows between these values of Limits.Load. An auditor that keeps up stays below both.
	slowLoad, slowestLoad = 2, 4
	// recovery is how long the interval takes to fall from its maximum. Each compaction removes most of
	// the backlog at once, and latency should not follow that.
	recovery = time.Minute
)

// Slot is a slot that its writer has just registered.
type Slot struct {
	Streams []string // of its refs, sorted
	Bytes   int64
	// TransitBytes is the size of the shard's uncompacted slots, including this one.
	TransitBytes int64
}

type slotSize struct {
	refs  int
	bytes int64
}

// Backlog tracks a shard's uncompacted refs without a query. Slots are compacted in order, so the
// uncompacted ones are the newest that add up to the shard's transit bytes. Those of an earlier owner
// are not counted. The zero value is ready, and safe for concurrent use.
type Backlog struct {
	mu       sync.Mutex
	slots    []slotSize // oldest first
	total    slotSize
	streams  []string // of the newest slot
	addedAt  time.Time
	pressure float64 // from 0 to 1
	interval time.Duration
}

// Add records a slot, and sets the interval until the next one.
func (b *Backlog) Add(l Limits, s Slot, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	size := slotSize{max(len(s.Streams), 1), s.Bytes} // counting empty slots too bounds the list
	b.slots = append(b.slots, size)
	b.total = slotSize{b.total.refs + size.refs, b.total.bytes + size.bytes}
	b.dropOldest(l, s.TransitBytes)

	remaining := b.pressure - now.Sub(b.addedAt).Seconds()/recovery.Seconds()
	b.pressure = max(remaining, ramp(l.Load(b.total.refs, len(b.slots)), slowLoad, slowestLoad))
	b.interval = 0
	// Waiting saves refs only if there are many per slot, and the same streams get more rows.
	if b.pressure > 0 && overlap(b.streams, s.Streams) {
		wide := float64(l.streams())
		b.interval = time.Duration(float64(MaxInterval) * b.pressure * ramp(float64(size.refs), wide/16, wide/2))
	}
	b.streams, b.addedAt = s.Streams, now
}

// dropOldest forgets the slots that are compacted, or that cannot raise the pressure further.
func (b *Backlog) dropOldest(l Limits, transitBytes int64) {
	for len(b.slots) > 0 {
		rest := slotSize{b.total.refs - b.slots[0].refs, b.total.bytes - b.slots[0].bytes}
		compacted := b.total.bytes > transitBytes
		if !compacted && l.Load(rest.refs, len(b.slots)-1) < slowestLoad {
			return
		}
		b.slots, b.total = b.slots[1:], rest
	}
}

// Interval is the least time between the shard's early seals. It is zero while compaction keeps up.
func (b *Backlog) Interval(now time.Time) time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now.Sub(b.addedAt) > recovery {
		return 0
	}
	return b.interval
}

// ramp rises from 0 at low to 1 at high.
func ramp(x, low, high float64) float64 { return min(max((x-low)/(high-low), 0), 1) }

func overlap(sorted, other []string) bool {
	return slices.ContainsFunc(other, func(name string) bool {
		_, found := slices.BinarySearch(sorted, name)
		return found
	})
}
