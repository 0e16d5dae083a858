package client

import (
	"crypto/rand"
	"sync"
	"sync/atomic"

	"github.com/strandline/strandline/segment"
)

const (
	// keyedAppends is how many appends of a client succeed before one that is sent alone reuses a
	// producer, instead of getting an idempotency key. They also show how many shards there are.
	keyedAppends = 1000
	// maxShards is the most that a deployment has.
	maxShards = 65536
	// pooledNameBytes has 100 random bits. A name is short, because it is stored with every append.
	pooledNameBytes = 20
)

// producerPool lends a producer to each append that has neither a producer nor a key. A key takes an
// entry of the writer's producer window for minutes, whereas the pool needs only one per shard and
// concurrent append.
//
// Sequences count per shard. Only multi-stream responses say how many there are, so the pool infers that from others. A
// wrong guess is harmless, because a producer's sequence only rises, and a shard accepts a producer
// that it does not know at any sequence.
type producerPool struct {
	reported atomic.Uint32 // the number of shards in epoch; 0 until a server has reported it

	mu      sync.Mutex
	appends int
	epoch   segment.Epoch
	shards  uint32                             // reported, or the fewest that fit the responses of epoch
	idle    map[segment.Shard][]pooledProducer // most recently used last
}

// pooledProducer has the sequence of its last append.
type pooledProducer struct {
	name     string
	sequence uint64
	last     previousAppend // zero unless that append is watched for loss
}

// shardCount returns the reported number of shards, or 1.
func (pool *producerPool) shardCount() uint32 { return max(pool.reported.Load(), 1) }

func (pool *producerPool) lendsToLoneAppends() bool {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	return pool.appends >= keyedAppends
}

// lend gives an appender the next sequence of a producer, and returns the chain that its stream is expected in.
func (pool *producerPool) lend(to *Appender, watchesForLoss bool) (expected segment.Chain) {
	p, expected := pool.take(to.stream)
	if p.name == "" {
		p.name = rand.Text()[:pooledNameBytes]
	}
	to.producer, to.sequence, to.options.ReportRepeat = p.name, p.sequence+1, false
	if watchesForLoss {
		to.last = p.last
	}
	return expected
}

func (pool *producerPool) take(stream string) (_ pooledProducer, expected segment.Chain) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	expected = segment.Chain{Epoch: pool.epoch, Shard: segment.ShardOf(stream, pool.shards)}
	idle := pool.idle[expected.Shard]
	if len(idle) == 0 {
		return pooledProducer{}, expected
	}
	pool.idle[expected.Shard] = idle[:len(idle)-1]
	return idle[len(idle)-1], expected
}

// put learns from a successful append, and keeps its producer if that has stayed in one chain. After a
// failure, the sequence may or may not be taken, so the producer is not returned.
func (pool *producerPool) put(from *Appender, expected segment.Chain, got Appended) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	pool.appends = min(pool.appends+1, keyedAppends)
	if got.Epoch != pool.epoch {
		pool.beginEpoch(got.Epoch)
	}
	for pool.shards < maxShards && segment.ShardOf(from.stream, pool.shards) != got.Shard {
		pool.shards++
		pool.reported.Store(0)
	}
	inOneChain := from.sequence == 1 || expected == segment.Chain{Epoch: got.Epoch, Shard: got.Shard}
	if from.producer != "" && inOneChain {
		pool.idle[got.Shard] = append(pool.idle[got.Shard], pooledProducer{from.producer, from.sequence, from.last})
	}
}

// learnShards takes the number of shards from a response. Its epoch is 0 if it acknowledged nothing.
func (pool *producerPool) learnShards(epoch segment.Epoch, shards uint32) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	if epoch != 0 && epoch != pool.epoch {
		pool.beginEpoch(epoch)
	}
	pool.shards = shards
	pool.reported.Store(shards)
}

func (pool *producerPool) beginEpoch(epoch segment.Epoch) {
	pool.epoch, pool.shards, pool.idle = epoch, 1, map[segment.Shard][]pooledProducer{}
	pool.reported.Store(0)
}
