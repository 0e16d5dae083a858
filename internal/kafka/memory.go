package kafka

import (
	"context"
	"fmt"
	"math/bits"
	"sync"
	"sync/atomic"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/segment"
)

// memory holds the listener's budgets. A request waits for memory instead of failing. To rule out
// deadlock, it waits only for a budget that is listed below all those that it holds.
type memory struct {
	arriving      *budget // bodies that are being read; nothing waits for it
	produce       *budget // bodies of Produce requests, until they are acknowledged
	decompressing *budget // batches whose decompressed size is not known yet
	records       *budget // decoded batches, until they are enqueued
	anonymous     *budget // requests before authentication
	decoded       *budget // other requests, until their response is written
	responses     *budget // what responses have from stored data, until they are written
	sessions      *budget // fetch sessions; nothing waits for it

	maxProduceBytes, maxRequestBytes int
}

const (
	// maxAnonymousBytes limits a request before authentication.
	maxAnonymousBytes = 64 << 10
	// kafkaRequestBytes is Kafka's default limit, which franz-go and Sarama fill.
	kafkaRequestBytes = 100 << 20
	// smallRequestBytes are outside the budgets, so that a heartbeat never waits for memory. A
	// connection has one such request at a time.
	smallRequestBytes = 512
	// smallResponseBytes are outside the budgets likewise.
	smallResponseBytes = 32 << 10
	// listedBytes is what a partition, member or group takes in a response and its encoding, apart
	// from its contents. Those take listedCopies times their length, while the encoding grows.
	listedBytes, listedCopies = 256, 3
)

// newMemory gives Produce at most half of the pool. Its batches wait during a bucket outage, and must
// leave memory for local appends.
func newMemory(pool *memlimit.Pool) memory {
	size := pool.Size
	return memory{
		produce: newBudget(size/4, pool), decompressing: newBudget(size/4*3, nil), records: newBudget(size/4, pool),
		anonymous: newBudget(size/64, nil), arriving: newBudget(size/8, nil), decoded: newBudget(size/2, nil), responses: newBudget(size/2, nil),
		sessions:        newBudget(size/3, nil),
		maxProduceBytes: int(min(max(size, segment.MaxFrameBytes+1<<20), kafkaRequestBytes)),
		maxRequestBytes: int(max(size/256, 256<<10)),
	}
}

// budget is a number of bytes that are divided among callers.
type budget struct {
	size int64
	free *memlimit.Pool
	pool *memlimit.Pool // nil unless the bytes also count there
	used atomic.Int64
}

func newBudget(size int64, pool *memlimit.Pool) *budget {
	return &budget{size: size, free: memlimit.NewPool(size), pool: pool}
}

// reservation is part of a budget. The zero value holds nothing.
type reservation struct {
	of    *budget
	by    *access.Account // may change only while it holds nothing
	bytes int64
}

// reserve waits for n bytes, or for the whole budget if that is less.
func (b *budget) reserve(ctx context.Context, by *access.Account, n int64) (reservation, error) {
	n = min(n, b.size)
	if b.free.Acquire(ctx, by, n) != nil {
		return reservation{by: by}, context.Cause(ctx)
	}
	if b.pool != nil && b.pool.Acquire(ctx, by, n) != nil {
		b.free.Release(by, n)
		return reservation{by: by}, context.Cause(ctx)
	}
	b.used.Add(n)
	return reservation{b, by, n}, nil
}

// tryGrow raises r to n bytes of a budget outside the pool, if they are free.
func (r *reservation) tryGrow(b *budget, n int64) bool {
	if !b.free.TryAcquire(r.by, n-r.bytes) {
		return false
	}
	b.used.Add(n - r.bytes)
	r.of, r.bytes = b, n
	return true
}

// shrink releases all but n bytes.
func (r *reservation) shrink(n int64) {
	extra := r.bytes - n
	if extra <= 0 {
		return
	}
	r.bytes = n
	r.of.used.Add(-extra)
	if r.of.pool != nil {
		r.of.pool.Release(r.by, extra)
	}
	r.of.free.Release(r.by, extra)
}

func (r *reservation) release() { r.shrink(0) }

var errResponseMemory = fmt.Errorf("%w: other responses use the listener's memory; retry, or raise --memory-limit", broker.ErrBusy)

// charge reserves memory for a further part of a response. It does not wait, because the caller
// already holds the data. Only the first part may exceed the budget, and then takes all of it.
func (c *call) charge(elements, contents int) error {
	b, total := c.conn.server.memory.responses, c.charged+int64(elements*listedBytes+contents*listedCopies)
	if total > smallResponseBytes && (total > b.size && c.charged > 0 || !c.held.tryGrow(b, min(total, b.size))) {
		return errResponseMemory
	}
	c.charged = total
	return nil
}

const minPooledBytes = 4 << 10

// bufferPool reuses buffers, which saves the time of clearing memory and of collecting it. It has four
// sizes for each power of two, so a buffer exceeds the request by at most a quarter.
type bufferPool struct{ bySize [4 * 32]sync.Pool }

func (p *bufferPool) poolFor(n int) (_ *sync.Pool, size int) {
	shift := bits.Len(uint(n-1)) - 3
	quarters := (n - 1) >> shift
	return &p.bySize[4*shift+quarters-4], (quarters + 1) << shift
}

func (p *bufferPool) get(n int) []byte {
	if n < minPooledBytes {
		return make([]byte, 0, n)
	}
	pool, size := p.poolFor(n)
	if b, ok := pool.Get().(*[]byte); ok {
		return (*b)[:0]
	}
	return make([]byte, 0, size)
}

// put takes a buffer from get, or nil.
func (p *bufferPool) put(b []byte) {
	if cap(b) >= minPooledBytes {
		pool, _ := p.poolFor(cap(b))
		pool.Put(new(b))
	}
}
