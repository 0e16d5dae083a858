package client

import (
	"sync/atomic"

	"github.com/strandline/strandline/segment"
)

const (
	// keyedAppends is how many appends of a client succeed before one that is sent alone reuses a
	// producer, instead of getting an idempotency key. They also show how many shards there are.
	keyedAppends = 1000
	// maxShards is the most that a deployment has.
	maxShards = 65536
)

// shardCount is what a client knows about the number of shards. Only multi-stream responses report
// it, so it is inferred from others. A wrong count costs requests and producers, but never rows.
type shardCount struct {
	current atomic.Pointer[epochShards] // never nil in a Client
	appends atomic.Int64                // that infer has seen, up to keyedAppends
}

type epochShards struct {
	epoch    segment.Epoch
	shards   uint32 // reported, or the fewest that fit the responses of epoch
	reported bool
}

// reported returns 0 until a server has reported the number.
func (s *shardCount) reported() uint32 {
	if known := s.current.Load(); known.reported {
		return known.shards
	}
	return 0
}

func (s *shardCount) reportedOrOne() uint32 { return max(s.reported(), 1) }

// isTrusted reports whether enough appends have succeeded to trust an inferred number.
func (s *shardCount) isTrusted() bool { return s.appends.Load() >= keyedAppends }

func (s *shardCount) expectedChain(stream string) segment.Chain {
	known := s.current.Load()
	return segment.Chain{Epoch: known.epoch, Shard: segment.ShardOf(stream, known.shards)}
}

// learn takes the number from a response. Its epoch is 0 if it acknowledged nothing.
func (s *shardCount) learn(epoch segment.Epoch, shards uint32) {
	if epoch == 0 {
		epoch = s.current.Load().epoch
	}
	s.current.Store(&epochShards{epoch: epoch, shards: shards, reported: true})
}

// infer corrects the number if it does not explain where an append was stored.
func (s *shardCount) infer(stream string, storedIn segment.Chain) {
	if !s.isTrusted() {
		s.appends.Add(1)
	}
	known := s.current.Load()
	if known.epoch == storedIn.Epoch && segment.ShardOf(stream, known.shards) == storedIn.Shard {
		return
	}
	guess := &epochShards{epoch: storedIn.Epoch, shards: 1}
	if known.epoch == storedIn.Epoch {
		guess.shards = known.shards
	}
	for guess.shards < maxShards && segment.ShardOf(stream, guess.shards) != storedIn.Shard {
		guess.shards++
	}
	s.current.CompareAndSwap(known, guess) // otherwise a concurrent response has corrected it
}
