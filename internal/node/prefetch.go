package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Before its first row, a read lists the bucket and checks the deployment ID, the witness, and the
// head and next slot of each of its chains. For Config.Stream and Config.AllShards, Open sends those requests
// together. The checks still run in their order, and each takes its response instead of waiting
// for a new one.
//
// A response can therefore be older than the catalog row that it is compared with. It still shows
// everything that was acknowledged before Open, which is all that a single read must return. A
// follower also needs later rows, and could miss a catalog restore between the two.

const (
	// prefetchBytes is above the size of any valid record and of a slot's tail.
	prefetchBytes = 1 << 20
	// prefetchChains bounds the requests in flight.
	prefetchChains = 16
	// reopenWithin separates a passing fault, which OpenDriver retries, from a store that is silent.
	reopenWithin = 2 * time.Second
)

type getRequest struct {
	key  string
	span objstore.Range
}

type earlyGet struct {
	getRequest
	done chan struct{} // the other fields are valid once it is closed
	body []byte
	info objstore.Info
	err  error
}

// prefetcher is a driver that has sent some GETs early. Each response is used at most once.
type prefetcher struct {
	objstore.Driver
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	pending []*earlyGet
}

func newPrefetcher(ctx context.Context, d objstore.Driver, requests []getRequest) *prefetcher {
	ctx, cancel := context.WithCancel(ctx)
	p := &prefetcher{Driver: d, cancel: cancel}
	for _, r := range requests {
		g := &earlyGet{getRequest: r, done: make(chan struct{})}
		p.pending = append(p.pending, g)
		p.running.Go(func() {
			defer close(g.done)
			g.err = g.send(ctx, d)
		})
	}
	return p
}

func (g *earlyGet) send(ctx context.Context, d objstore.Driver) error {
	body, info, err := d.Get(ctx, g.key, g.span, "")
	if err != nil {
		return err
	}
	g.info = info
	if g.body, err = io.ReadAll(io.LimitReader(body, prefetchBytes)); len(g.body) == prefetchBytes {
		err = objstore.ErrShort
	}
	return errors.Join(err, body.Close())
}

// Get sends a new request unless an early one returned the object or found it missing.
func (p *prefetcher) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	if g := p.take(getRequest{key, r}); g != nil && ifMatch == "" {
		select {
		case <-g.done:
			if g.err == nil {
				return io.NopCloser(bytes.NewReader(g.body)), g.info, nil
			}
			if errors.Is(g.err, objstore.ErrNotFound) {
				return nil, objstore.Info{}, g.err
			}
		case <-ctx.Done(): // the driver reports it
		}
	}
	return p.Driver.Get(ctx, key, r, ifMatch)
}

func (p *prefetcher) take(r getRequest) *earlyGet {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.IndexFunc(p.pending, func(g *earlyGet) bool { return g.getRequest == r })
	if i < 0 {
		return nil
	}
	g := p.pending[i]
	p.pending = slices.Delete(p.pending, i, i+1)
	return g
}

// discard drops the responses that no check used, since they will become outdated.
func (p *prefetcher) discard() {
	p.cancel()
	p.running.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pending = nil
}

func (p *prefetcher) Close() error {
	p.discard()
	return p.Driver.Close()
}

// openPrefetching is OpenDriver for the only bucket of a class.
func (c *Config) openPrefetching(ctx context.Context, n *Node, class, raw string) (objstore.Driver, error) {
	d, err := c.Credentials.dial(ctx, raw)
	if errors.Is(err, errAway) { // not a remote store
		return c.Credentials.OpenDriver(ctx, raw, ModeCold)
	}
	if err != nil {
		return nil, err
	}
	p, start := newPrefetcher(ctx, d, c.startupGets(ctx, n.Catalog, segment.Class(class))), time.Now()
	if _, err = d.List(ctx, "", "", "", 1); err == nil {
		n.prefetching = append(n.prefetching, p)
		return p, nil
	}
	closeErr := p.Close()
	if closeErr == nil && errors.Is(err, objstore.ErrUnavailable) && ctx.Err() == nil && time.Since(start)+objstore.RetryAfter(err) < reopenWithin {
		return c.Credentials.OpenDriver(ctx, raw, ModeCold)
	}
	return nil, errors.Join(fmt.Errorf("opening %s: %w", d.Name(), err), closeErr)
}

// startupGets predicts the GETs of the checks in one class. A wrong prediction costs only time,
// so it leaves the catalog's errors to the checks.
func (c *Config) startupGets(ctx context.Context, cat catalog.Catalog, class segment.Class) []getRequest {
	stamp := getRequest{segment.StampKey(), objstore.Whole}
	gets := []getRequest{stamp}
	if c.Cache != nil {
		gets = append(gets, stamp) // for useCache
	}
	if class == segment.ClassStandard {
		gets = append(gets, getRequest{witness.Key, objstore.Whole})
		if generation, _ := catalog.Generation(ctx, cat); generation > 0 {
			gets = append(gets, stamp) // for refuseOtherCopy
		}
	}
	tops, _ := cat.Topologies(ctx)
	for _, chain := range c.chainsToRead(tops, class) {
		row, err := cat.Chain(ctx, chain)
		if err != nil {
			continue
		}
		gets = append(gets, getRequest{segment.HeadKey(chain), objstore.Whole})
		if !row.Closed {
			gets = append(gets, getRequest{segment.SlotKey(chain, row.AbsorbedEnd), objstore.Suffix(segment.TailBytes)})
		}
	}
	return gets
}

// chainsToRead returns the last prefetchChains of the read's chains in a class.
func (c *Config) chainsToRead(tops []catalog.Topology, class segment.Class) (chains []segment.Chain) {
	for i := range tops {
		top := &tops[i]
		if top.Class != class {
			continue
		}
		for shard := range segment.Shard(top.Shards) {
			if c.AllShards || shard == segment.ShardOf(c.Stream, top.Shards) {
				chains = append(chains, segment.Chain{Epoch: top.Epoch, Shard: shard})
			}
		}
	}
	return chains[max(len(chains)-prefetchChains, 0):]
}

// finishPrefetch has the guard check the read's chains while the early responses are current.
// It ignores errors, because the guard fails the read itself.
func (c *Config) finishPrefetch(ctx context.Context, n *Node) {
	if len(n.prefetching) == 0 {
		return
	}
	guarded := witness.RegisteredOnly(n.Catalog)
	if c.AllShards {
		_, _ = guarded.Streams(ctx, "", 1)
	} else {
		_, _ = guarded.Stream(ctx, c.Stream)
	}
	for _, p := range n.prefetching {
		p.discard()
	}
}
