package strandline

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// producerPool lends an idempotent producer to each append that has neither a producer nor a key.
// Every append needs one, because an attempt can fail after its rows are stored: the lease may
// expire during the fsync, or the shard may be fenced before they are published.
//
// A shard remembers a limited number of producers and keys, so the pool reuses its producers and
// has only as many per shard as there were concurrent appends. A producer serves one append at a
// time and one chain, since sequences are per chain. It returns to the pool only after a success,
// so no sequence is used for two appends and none is skipped.
type producerPool struct {
	mu    sync.Mutex
	epoch segment.Epoch
	idle  map[segment.Shard][]localtier.Producer // of epoch, each with its next sequence
}

// pooledProducer is the producer of all attempts of one append. It is zero before the first.
type pooledProducer struct {
	localtier.Producer
	chain segment.Chain // zero if it must not be reused
}

// append makes one attempt. After a reshard, the new shard looks p up in the chain that it was taken for.
func (pool *producerPool) append(ctx context.Context, s *broker.Session, a broker.Append, p *pooledProducer) (localtier.Result, error) {
	if p.ID == "" {
		p.chain = s.ChainOf(a.Stream)
		p.Producer = pool.take(p.chain)
	}
	a.Producer = p.Producer
	res, err := s.Append(ctx, a)
	if gap, ok := errors.AsType[*localtier.SequenceError](err); ok && !gap.Taken() {
		// A takeover left the producer's earlier appends unpublished, so the log does not have this
		// one either. The new name lets salvage recognise an attempt that is quarantined with them.
		*p = pooledProducer{Producer: localtier.Producer{ID: segment.ResumedProducer(p.ID, p.Sequence), Sequence: 1}}
		a.Producer = p.Producer
		res, err = s.Append(ctx, a)
	}
	if err == nil && p.chain == (segment.Chain{Epoch: res.Epoch, Shard: res.Shard}) {
		pool.put(p.chain, localtier.Producer{ID: p.ID, Sequence: p.Sequence + 1})
	}
	return res, err
}

// take prefers the most recently used producer, so that a shard can forget those of a past burst.
func (pool *producerPool) take(c segment.Chain) localtier.Producer {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	if pool.epoch != c.Epoch {
		pool.epoch, pool.idle = c.Epoch, map[segment.Shard][]localtier.Producer{}
	}
	idle := pool.idle[c.Shard]
	if len(idle) == 0 {
		return localtier.Producer{ID: rand.Text()[:16], Sequence: 1}
	}
	pool.idle[c.Shard] = idle[:len(idle)-1]
	return idle[len(idle)-1]
}

func (pool *producerPool) put(c segment.Chain, p localtier.Producer) {
	pool.mu.Lock()
	defer pool.mu.Unlock()
	if idle := pool.idle[c.Shard]; pool.epoch == c.Epoch && len(idle) < segment.MaxProducers {
		pool.idle[c.Shard] = append(idle, p)
	}
}
