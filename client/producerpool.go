package client

import (
	"context"
	"sync"

	"github.com/strandline/strandline/segment"
)

const (
	// keyedAppends is how many appends of a client get an idempotency key, before it starts to reuse
	// producers. They also show how many shards there are.
	keyedAppends = 1000
	// maxShards is the most that a deployment has.
	maxShards = 65536
)

// producerPool lends a producer to each append that has neither a producer nor a key. A key takes an
// entry of the writer's producer window for minutes, whereas the pool needs only one per shard and
// concurrent append.
//
// Sequences count per shard, and responses do not say how many there are, so the pool infers that. A
// wrong guess is harmless, because a producer's sequence only rises, and a shard accepts a producer
// that it does not know at any sequence.
type producerPool struct {
	mu      sync.Mutex
	appends int
	epoch   segment.Epoch
	shards  uint32                             // the fewest that fit the responses of epoch
	idle    map[segment.Shard][]pooledProducer // most recently used last
}

// pooledProducer has the sequence of its last append. The zero value becomes a new producer.
type pooledProducer struct {
	name     string
	sequence uint64
}

// appendPooled is Append for a caller that leaves retries to the client.
func (c *Client) appendPooled(ctx context.Context, stream string, rows []segment.Row, o AppendOptions) (got Appended, err error) {
	p, expected, lent := c.producers.take(stream)
	if !lent {
		got, err = c.appendOnce(ctx, stream, rows, o)
	} else {
		o.ReportRepeat = false
		a := Appender{client: c, stream: stream, options: o, producer: p.name, sequence: p.sequence}
		a.advance()
		got, err = a.send(ctx, rows)
		p = pooledProducer{a.producer, a.sequence}
	}
	if err == nil { // otherwise the sequence may or may not be taken
		c.producers.put(p, stream, expected, got)
	}
	return got, err
}

// take returns a producer for the chain that the stream is expected in, or false if the append is to have a key.
func (pool *producerPool) take(stream string) (_ pooledProducer, expected segment.Chain, lent bool) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	if pool.appends < keyedAppends {
		return pooledProducer{}, expected, false
	}
	expected = segment.Chain{Epoch: pool.epoch, Shard: segment.ShardOf(stream, pool.shards)}
	idle := pool.idle[expected.Shard]
	if len(idle) == 0 {
		return pooledProducer{}, expected, true
	}
	pool.idle[expected.Shard] = idle[:len(idle)-1]
	return idle[len(idle)-1], expected, true
}

// put learns from a successful append, and keeps its producer if that has stayed in one chain.
func (pool *producerPool) put(p pooledProducer, stream string, expected segment.Chain, got Appended) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	pool.appends = min(pool.appends+1, keyedAppends)
	if got.Epoch != pool.epoch {
		pool.epoch, pool.shards, pool.idle = got.Epoch, 1, map[segment.Shard][]pooledProducer{}
	}
	for pool.shards < maxShards && segment.ShardOf(stream, pool.shards) != got.Shard {
		pool.shards++
	}
	if expected == (segment.Chain{Epoch: got.Epoch, Shard: got.Shard}) {
		pool.idle[got.Shard] = append(pool.idle[got.Shard], p)
	}
}
