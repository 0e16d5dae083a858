package producers

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/streams/producerwindow"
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

// LoadAncestors reads the producers of earlier epochs, newest first, until they fill a
// recent table. It runs before the shard serves, so that no append needs the bucket.
// The shard's own producers do not count, because its directory may yet be quarantined.
func (w *Window) LoadAncestors(ctx context.Context) error {
	remembered := 0
	return w.eachAncestorEpoch(ctx, func() bool { return remembered < w.budget.Recent }, func(_ absorb.Bucket, epoch ancestorEpoch) error {
		fewest, _ := epoch.sizes()
		w.ancestors, remembered = append(w.ancestors, epoch), remembered+fewest
		return nil
	})
}

// eachAncestorEpoch loads and visits the earlier epochs that have producers, newest first, while more is true.
func (w *Window) eachAncestorEpoch(ctx context.Context, more func() bool, visit func(absorb.Bucket, ancestorEpoch) error) error {
	if w.Chain.Epoch == 1 {
		return nil
	}
	epochs, err := w.Catalog.Topologies(ctx)
	if err != nil {
		return err
	}
	visited := 0
	for _, top := range slices.Backward(epochs) {
		if top.Epoch >= w.Chain.Epoch {
			continue
		}
		b := absorb.Bucket{Set: w.Classes[string(top.Class)], Class: top.Class}
		if len(b.Set) == 0 || !more() || visited == maxAncestorEpochs {
			break
		}
		epoch := ancestorEpoch{shards: top.Shards, chains: map[segment.Shard]*closedProducers{}}
		var g errgroup.Group
		g.SetLimit(ancestorReads)
		for _, shard := range catalog.Feeding(top.Shards, w.Shards, w.Chain.Shard) {
			c := w.opts.Shared.closed.get(segment.Chain{Epoch: top.Epoch, Shard: shard})
			epoch.chains[shard] = c
			g.Go(func() error { return w.loadClosed(ctx, b, c) })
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

func (w *Window) loadClosed(ctx context.Context, b absorb.Bucket, c *closedProducers) error {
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
	row, err := w.Catalog.Chain(ctx, c.chain)
	if err != nil {
		return err
	}
	// A closed chain never changes, and its slots take several requests to read.
	if c.term, c.table = row.LastTerm, w.cachedProducers(row); c.table != nil {
		return nil
	}
	table, err := slotread.Producers(ctx, w.Catalog, b, row)
	if segment.IsStructural(err) { // not cached, because the slot may be repaired
		err = w.Catalog.Audit(ctx, "damage", c.chain.String(), "producer state was lost: "+err.Error())
	} else if err == nil {
		w.cacheProducers(row, table)
	}
	if err == nil {
		c.table = table
	}
	return err
}

// AncestorOf finds the producer's last append in the chains that held the stream before.
func (w *Window) AncestorOf(stream, producer string) (*producerwindow.Ancestor, producerwindow.Append) {
	if w.Chain.Epoch == 1 {
		return nil, producerwindow.Append{}
	}
	// A full table may have evicted a newer append than the one an older table has.
	newer := w.recent.Len()
	for i := 0; i < len(w.ancestors) && newer < w.budget.Recent; i++ {
		c := w.ancestors[i].chains[segment.ShardOf(stream, w.ancestors[i].shards)]
		if last, ok := c.table.Get(producer); ok {
			digest, _ := c.table.Digest(last)
			return &producerwindow.Ancestor{Chain: c.chain, Term: c.term}, producerwindow.Append{Producer: last, Digest: digest}
		}
		newer += c.table.Len()
	}
	return w.evicted.Inherited(stream, producer)
}

// AllAncestorsOf is AncestorOf for a request, whose batches can be in several epochs.
func (w *Window) AllAncestorsOf(stream, request string) []producerwindow.Found {
	if w.Chain.Epoch == 1 {
		return nil
	}
	all := w.evicted.AllInherited(stream, request)
	for _, epoch := range w.ancestors {
		c := epoch.chains[segment.ShardOf(stream, epoch.shards)]
		last, ok := c.table.Get(request)
		if !ok || slices.ContainsFunc(all, func(f producerwindow.Found) bool { return f.Ancestor.Chain == c.chain }) {
			continue
		}
		digest, _ := c.table.Digest(last)
		all = append(all, producerwindow.Found{
			Ancestor: &producerwindow.Ancestor{Chain: c.chain, Term: c.term}, Last: producerwindow.Append{Producer: last, Digest: digest},
		})
	}
	return all
}

// EachAncestorTable visits the recent producers of each closed chain that LoadAncestors has read.
func (w *Window) EachAncestorTable(visit func([]segment.Producer)) {
	for _, epoch := range w.ancestors {
		for _, c := range epoch.chains {
			visit(c.table.List())
		}
	}
}
