package strandline

import (
	"context"
	"errors"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/streams/producerpool"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// pooledProducer is the producer of all attempts of one append. It is zero before the first.
type pooledProducer struct {
	producerpool.Producer[struct{}]
	resumed bool // its name has become longer, so it is not reused
}

// appendPooled makes one attempt at an append that has neither a producer nor a key. It needs a
// producer, because the lease may expire during the fsync, or the shard may be fenced before the rows
// are published. After a reshard, the new shard looks p up in the chain that it was taken for.
func (db *DB) appendPooled(ctx context.Context, s *broker.Session, a broker.Append, p *pooledProducer) (localtier.Result, error) {
	if p.Name == "" {
		p.Producer = db.producers.Take(s.ChainOf(a.Stream))
	}
	a.Producer = localtier.Producer{ID: p.Name, Sequence: p.Sequence}
	res, err := s.Append(ctx, a)
	if gap, ok := errors.AsType[*localtier.SequenceError](err); ok && !gap.Taken() {
		p.Resume()
		p.resumed = true
		a.Producer = localtier.Producer{ID: p.Name, Sequence: p.Sequence}
		res, err = s.Append(ctx, a)
	}
	if err != nil {
		return res, err
	}
	if !p.resumed {
		db.producers.Put(p.Producer, segment.Chain{Epoch: res.Epoch, Shard: res.Shard})
	}
	return res, nil
}
