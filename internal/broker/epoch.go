package broker

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/segment"
)

// epoch is what a process serves between two reshards. It never changes.
type epoch struct {
	*Broker
	number segment.Epoch
	shards uint32
	writer Writer // nil if the process owns no shard
	// served ends when Serve replaces the epoch. It is nil before the first Serve, and after Refresh.
	served  context.Context
	replace context.CancelFunc
}

// Serve directs new sessions to an epoch and its writer, which is nil unless the role is
// RoleWriter. Followers move to the new writer by themselves.
func (b *Broker) Serve(w Writer, top catalog.Topology) {
	e := &epoch{Broker: b, number: top.Epoch, shards: top.Shards, writer: w}
	e.served, e.replace = context.WithCancel(context.Background())
	if old := b.current.Swap(e); old.replace != nil {
		old.replace()
	}
}

// ErrNoEpoch means that the deployment's creation has not finished.
var ErrNoEpoch = errors.New("the deployment has no epoch yet; start a writer to finish creating it")

// Refresh moves a broker without a writer to the newest epoch.
func (b *Broker) Refresh(ctx context.Context) error {
	served := b.current.Load()
	tops, err := b.catalog.Topologies(ctx)
	if err != nil {
		return err
	}
	if len(tops) == 0 {
		return ErrNoEpoch
	}
	if top := node.Newest(tops); top.Epoch != served.number {
		b.current.CompareAndSwap(served, &epoch{Broker: b, number: top.Epoch, shards: top.Shards})
	}
	return nil
}

// Epoch returns the epoch of the session, in which a bare seq is interpreted.
func (e *epoch) Epoch() segment.Epoch { return e.number }

// Shards returns the shard count of the session's epoch.
func (e *epoch) Shards() uint32 { return max(e.shards, 1) }

// ChainOf returns the chain that takes a stream's appends in the session's epoch.
func (e *epoch) ChainOf(stream string) segment.Chain {
	return segment.Chain{Epoch: e.number, Shard: segment.ShardOf(stream, e.Shards())}
}

// writes reports whether a chain belongs to the writer's epoch. The catalog has all there is of other chains.
func (e *epoch) writes(c segment.Chain) bool { return e.writer != nil && c.Epoch == e.number }

// Log is a shard that this process owns, in one term. The zero value is none.
type Log struct {
	epoch *epoch
	chain segment.Chain
	term  segment.Term
}

// Exists reports whether l is a log, and not the zero value.
func (l Log) Exists() bool { return l.term != 0 }

// Chain returns the log's epoch and shard.
func (l Log) Chain() segment.Chain { return l.chain }

// Term returns the term in which this process owns the log.
func (l Log) Term() segment.Term { return l.term }

// Takes reports whether a stream belongs to the log's shard.
func (l Log) Takes(stream string) bool { return l.epoch.ChainOf(stream) == l.chain }

// Served ends when the broker begins to serve another epoch.
func (l Log) Served() context.Context { return l.epoch.served }

// Topics returns the writer's side of partitions.
func (l Log) Topics() topic.Log { return l.epoch.writer.Topics() }

// Span returns the seqs that can be read from the disk: first up to, but excluding, next.
func (l Log) Span(ctx context.Context) (first, next segment.Seq, err error) {
	return l.epoch.writer.LocalShard(ctx, l.chain.Shard)
}

func (l Log) pos(seq segment.Seq) segment.Pos {
	return segment.Pos{Epoch: l.chain.Epoch, Seq: seq}
}

func (l Log) token(seq segment.Seq) segment.Token {
	return segment.Token{Epoch: l.chain.Epoch, Term: l.term, Seq: seq}
}

// LogOf returns the log of a chain if the process owns it now, which may be in a later epoch than a session's.
func (b *Broker) LogOf(c segment.Chain) Log {
	if e := b.current.Load(); e.writes(c) {
		if term := e.writer.Term(c.Shard); term != 0 {
			return Log{e, c, term}
		}
	}
	return Log{}
}

// StreamLog returns the log that takes a stream's appends now, if the process owns it.
func (b *Broker) StreamLog(stream string) Log { return b.LogOf(b.current.Load().ChainOf(stream)) }

// Owns reports whether this process owns a chain.
func (b *Broker) Owns(c segment.Chain) bool { return b.LogOf(c).Exists() }

// shardCounts caches each epoch's shard count, which never changes.
type shardCounts struct {
	mu      sync.Mutex
	byEpoch map[segment.Epoch]uint32
}

func (e *epoch) shardsIn(ctx context.Context, number segment.Epoch) (uint32, error) {
	if number == e.number && e.shards != 0 {
		return e.shards, nil
	}
	c := &e.shardCounts
	c.mu.Lock()
	n, ok := c.byEpoch[number]
	c.mu.Unlock()
	if ok {
		return n, nil
	}
	tops, err := e.catalog.Topologies(ctx)
	if err != nil {
		return 0, fmt.Errorf("look up epoch %d: %w", number, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byEpoch = make(map[segment.Epoch]uint32, len(tops))
	for i := range tops {
		c.byEpoch[tops[i].Epoch] = tops[i].Shards
	}
	if n, ok = c.byEpoch[number]; !ok {
		return 0, fmt.Errorf("%w: there is no epoch %d, see strandline topology show", ErrInvalid, number)
	}
	return n, nil
}
