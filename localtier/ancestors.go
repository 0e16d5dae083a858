package localtier

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/absorb"
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/storage/producerwindow"
	"github.com/strandline/strandline/internal/storage/slotread"
	"github.com/strandline/strandline/segment"
)

const (
	// maxAncestorEpochs bounds the requests and memory that closed epochs add to a start.
	// Epochs without producers do not count.
	maxAncestorEpochs = 16
	ancestorReads     = 16 // chains read concurrently
)

// closedProducers is the final producer table of a closed chain. It is read-only once loaded.
type closedProducers struct {
	loading chan struct{} // a lock that can be waited for with a context
	chain   segment.Chain
	term    segment.Term
	table   *segment.Producers
	// compacted returns table in the form of a window.
	compacted func() *producerwindow.Table

	loadingWindow chan struct{}                         // a lock, like loading
	window        atomic.Pointer[slotread.StoredWindow] // see closedWindow
	windowUsers   atomic.Int64
}

func newClosedProducers(chain segment.Chain) *closedProducers {
	c := &closedProducers{chain: chain, loading: make(chan struct{}, 1), loadingWindow: make(chan struct{}, 1)}
	c.compacted = sync.OnceValue(func() *producerwindow.Table {
		t := &producerwindow.Table{}
		t.PutRecent(producerwindow.RecentOf(c.table))
		return t
	})
	return c
}

// closedTables lets a writer's shards share the tables of closed chains.
type closedTables struct {
	mu     sync.Mutex
	chains map[segment.Chain]*closedProducers
}

func (c *closedTables) get(chain segment.Chain) *closedProducers {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.chains == nil {
		c.chains = map[segment.Chain]*closedProducers{}
	}
	if c.chains[chain] == nil {
		c.chains[chain] = newClosedProducers(chain)
	}
	return c.chains[chain]
}

// ancestorEpoch has the chains of an earlier epoch that can share streams with a shard.
type ancestorEpoch struct {
	shards uint32
	chains map[segment.Shard]*closedProducers
}

// sizes returns the sizes of the smallest and the largest table.
func (e ancestorEpoch) sizes() (fewest, most int) {
	fewest = math.MaxInt
	for _, c := range e.chains {
		fewest, most = min(fewest, c.table.Len()), max(most, c.table.Len())
	}
	return fewest, most
}

// loadAncestors reads the producers of earlier epochs, newest first, until they fill a
// recent table. It runs before the shard serves, so that no append needs the bucket.
func (s *shardLog) loadAncestors(ctx context.Context) error {
	remembered := s.carried.producerCount()
	return s.eachAncestorEpoch(ctx, func() bool { return remembered < s.limits.windows.Recent }, func(_ absorb.Bucket, epoch ancestorEpoch) error {
		fewest, _ := epoch.sizes()
		s.ancestors, remembered = append(s.ancestors, epoch), remembered+fewest
		return nil
	})
}

// eachAncestorEpoch loads and visits the earlier epochs that have producers, newest first, while more is true.
func (s *shardLog) eachAncestorEpoch(ctx context.Context, more func() bool, visit func(absorb.Bucket, ancestorEpoch) error) error {
	if s.chain.Epoch == 1 {
		return nil
	}
	epochs, err := s.catalog.Topologies(ctx)
	if err != nil {
		return err
	}
	visited := 0
	for _, top := range slices.Backward(epochs) {
		if top.Epoch >= s.chain.Epoch {
			continue
		}
		b := absorb.Bucket{Set: s.classes[string(top.Class)], Class: top.Class}
		if len(b.Set) == 0 || !more() || visited == maxAncestorEpochs {
			break
		}
		epoch := ancestorEpoch{shards: top.Shards, chains: map[segment.Shard]*closedProducers{}}
		var g errgroup.Group
		g.SetLimit(ancestorReads)
		for _, shard := range catalog.Feeding(top.Shards, s.shards, s.chain.Shard) {
			c := s.limits.closed.get(segment.Chain{Epoch: top.Epoch, Shard: shard})
			epoch.chains[shard] = c
			g.Go(func() error { return s.loadClosed(ctx, b, c) })
		}
		if err := g.Wait(); err != nil {
			return err
		}
		if _, most := epoch.sizes(); most == 0 {
			continue
		}
		visited++
		if err := visit(b, epoch); err != nil {
			return err
		}
	}
	return nil
}

func (s *shardLog) loadClosed(ctx context.Context, b absorb.Bucket, c *closedProducers) error {
	select {
	case c.loading <- struct{}{}:
		defer func() { <-c.loading }()
		wakeup.Yield(ctx)
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if c.table != nil {
		return nil
	}
	row, err := s.catalog.Chain(ctx, c.chain)
	if err != nil {
		return err
	}
	// A closed chain never changes, and its slots take several requests to read.
	if c.term, c.table = row.LastTerm, s.cachedProducers(row); c.table != nil {
		return nil
	}
	table, err := slotread.Producers(ctx, s.catalog, b, row)
	if segment.IsStructural(err) { // not cached, because the slot may be repaired
		err = s.catalog.Audit(ctx, "damage", c.chain.String(), "producer state was lost: "+err.Error())
	} else if err == nil {
		s.cacheProducers(row, table)
	}
	if err == nil {
		c.table = table
	}
	return err
}

// ancestorOf finds the producer's last append in the chains that held the stream before.
func (s *shardLog) ancestorOf(stream, producer string) (*producerwindow.Ancestor, producerwindow.Append) {
	if s.chain.Epoch == 1 {
		return nil, producerwindow.Append{}
	}
	// A full table may have evicted a newer append than the one an older table has.
	newer := s.carried.producerCount()
	for i := 0; i < len(s.ancestors) && newer < s.limits.windows.Recent; i++ {
		c := s.ancestors[i].chains[segment.ShardOf(stream, s.ancestors[i].shards)]
		if last, ok := c.table.Get(producer); ok {
			digest, _ := c.table.Digest(last)
			return &producerwindow.Ancestor{Chain: c.chain, Term: c.term}, producerwindow.Append{Producer: last, Digest: digest}
		}
		newer += c.table.Len()
	}
	return s.producers.Inherited(stream, producer)
}

// retryOfAncestor returns the original result if q repeats an append of an earlier epoch, and
// an error if q is out of sequence with it. The zero Result leaves q to this chain.
func (s *shardLog) retryOfAncestor(ctx context.Context, q *request) (Result, error) {
	c, last := s.ancestorOf(q.stream, q.Producer.ID)
	// Salvage renumbers its frames for each shard count, and skips one whose sequence is taken.
	if c == nil || isSalvage(q.Producer) {
		return Result{}, nil
	}
	p := q.Producer
	here, known, _ := s.carried.producer(p.ID)
	if known && p.Sequence == here.Sequence+1 {
		return Result{}, nil
	}
	same, err := s.repeats(ctx, q, c.Chain.Epoch, &last)
	switch {
	case err != nil:
		return Result{}, err
	case same:
		return s.repeated(q, Result{Epoch: c.Chain.Epoch, Shard: c.Chain.Shard, Term: c.Term, First: last.First, Last: last.Last}), nil
	case known, p.Sequence == last.Sequence+1, p.Sequence > last.Sequence && s.followsAlias(p):
		return Result{}, nil
	}
	return Result{}, &SequenceError{Chain: c.Chain, Producer: p.ID, Sequence: p.Sequence, Expect: last.Sequence + 1, Others: p.Sequence == last.Sequence}
}

// repeats reports whether q has the sequence and rows of an append to a closed chain.
func (s *shardLog) repeats(ctx context.Context, q *request, epoch segment.Epoch, last *producerwindow.Append) (bool, error) {
	same := q.Producer.Sequence == last.Sequence && segment.Seq(len(q.rows)) == last.Last-last.First+1
	if !same || q.Keyed {
		return same, nil
	}
	if last.HasDigest() {
		return q.matches(last.Digest), nil
	}
	stored := comparison{q: q, last: last.Producer, from: last.First}
	if err := s.compareShared(ctx, epoch, &stored); err != nil {
		return false, fmt.Errorf("read the last append of producer %q to verify the retry: %w", last.ID, err)
	}
	return stored.same(), nil
}
