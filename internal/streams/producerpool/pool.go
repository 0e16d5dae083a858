package producerpool

import (
	"crypto/rand"
	"sync"

	"github.com/strandline/strandline/segment"
)

// nameBytes has 100 random bits. A name is short, because it is stored with every append.
const nameBytes = 20

// NewName returns a name that no other producer has.
func NewName() string { return rand.Text()[:nameBytes] }

// Producer is an idempotent producer, which serves one append at a time. The zero value has made none.
type Producer[T any] struct {
	Name     string
	Sequence uint64 // of its current append
	// Last is whatever the user records about its last acknowledged append.
	Last T

	takenFor  segment.Chain
	poolEpoch segment.Epoch // when it was taken
}

// Advance takes the sequence of the next append. A producer without a name gets a new one.
func (p *Producer[T]) Advance() {
	if p.Name == "" {
		p.Name, p.Sequence = NewName(), 0
	}
	p.Sequence++
}

// Retire makes the next append use a new name. It must follow a failed append, whose sequence may
// or may not be taken.
func (p *Producer[T]) Retire() { p.Name = "" }

// Resume renames the current append after a shard has refused it for a gap in the sequence. A
// takeover then left the producer's earlier appends unpublished, so the log does not have this one
// either. The new name lets salvage recognise an attempt that is quarantined with them.
func (p *Producer[T]) Resume() {
	p.Name, p.Sequence = segment.ResumedProducer(p.Name, p.Sequence), 0
	p.Advance()
}

// Pool has the idle producers of one epoch. It grows to the largest number of concurrent appends to
// each shard. The zero value is empty, and it is safe for concurrent use.
type Pool[T any] struct {
	mu    sync.Mutex
	epoch segment.Epoch
	idle  map[segment.Shard][]Producer[T] // most recently used last
}

// Take returns the producer and sequence for an append that is expected in a chain. A wrong
// expectation is harmless, because a producer's sequence only rises, and a shard accepts a producer
// that it does not know at any sequence.
//
// It prefers the most recently used producer, so that a shard can forget those of a past burst.
func (pool *Pool[T]) Take(expected segment.Chain) Producer[T] {
	p, epoch := pool.takeIdle(expected)
	p.takenFor, p.poolEpoch = expected, epoch
	p.Advance()
	return p
}

// takeIdle also returns the pool's epoch.
func (pool *Pool[T]) takeIdle(c segment.Chain) (Producer[T], segment.Epoch) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	idle := pool.idle[c.Shard]
	if c.Epoch != pool.epoch || len(idle) == 0 {
		return Producer[T]{}, pool.epoch
	}
	pool.idle[c.Shard] = idle[:len(idle)-1]
	return idle[len(idle)-1], pool.epoch
}

// Put returns a producer whose append was acknowledged. That of a failed append must not be
// returned, so that no sequence is used for two appends and none is skipped.
//
// Sequences count per chain, so a producer that has now appended to two chains is dropped. A result
// from another epoch empties the pool, unless the pool has changed its epoch during that append.
func (pool *Pool[T]) Put(p Producer[T], storedIn segment.Chain) {
	if p.Sequence > 1 && p.takenFor != storedIn {
		return
	}
	pool.mu.Lock()
	defer pool.mu.Unlock()
	otherEpoch := storedIn.Epoch != pool.epoch
	if late := p.poolEpoch != pool.epoch; late && otherEpoch {
		return
	}
	if pool.idle == nil || otherEpoch {
		pool.epoch, pool.idle = storedIn.Epoch, map[segment.Shard][]Producer[T]{}
	}
	if idle := pool.idle[storedIn.Shard]; len(idle) < segment.MaxProducers { // the shard remembers no more
		pool.idle[storedIn.Shard] = append(idle, p)
	}
}
