package localtier

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// distance is the delay of each catalog call and bucket request.
type distance struct{ catalog, bucket time.Duration }

type distantWriter struct {
	*fleetWriter
	distance    atomic.Pointer[distance]
	claimChecks atomic.Int64
}

type distantBucket struct {
	objstore.Driver
	w *distantWriter
}

func (d distantBucket) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, o objstore.PutOptions) (objstore.Info, error) {
	if wakeup.Sleep(ctx, d.w.distance.Load().bucket) != nil {
		return objstore.Info{}, objstore.ErrUnavailable
	}
	return d.Driver.Put(ctx, key, body, size, o)
}

func (d distantBucket) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	if wakeup.Sleep(ctx, d.w.distance.Load().bucket) != nil {
		return nil, objstore.Info{}, objstore.ErrUnavailable
	}
	return d.Driver.Get(ctx, key, r, ifMatch)
}

func (n *network) joinDistant(name string) *distantWriter {
	w := new(distantWriter)
	w.distance.Store(&distance{})
	w.fleetWriter = n.join(name, func(o *Options) {
		set := o.Classes[string(segment.ClassStandard)]
		set[0] = newStore(n.T, distantBucket{set[0].Driver(), w})
		o.Catalog = verbs.Around(o.Catalog, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
			if v.Name == "GetState" && v.About[0] == assign.ClaimKey(segment.Chain{Epoch: 1}) {
				w.claimChecks.Add(1)
			}
			if wakeup.Sleep(ctx, w.distance.Load().catalog) != nil {
				return catalog.ErrUnavailable
			}
			return do(ctx)
		})
	})
	return w
}

// withDistantPair runs two quick writers. The first owns the stream that put appends to.
func withDistantPair(t *testing.T, name string, shards uint32, test func(n *network, a, b *distantWriter)) {
	withNetwork(t, name, shards, func(n *network) {
		n.require(AckShared)
		a, b := n.joinDistant("a"), n.joinDistant("b")
		time.Sleep(10 * time.Second)
		if a.Term(segment.ShardOf("s", shards)) == 0 {
			a, b = b, a
		}
		test(n, a, b)
	})
}

func (n *network) terms() (sum segment.Term) {
	rows, err := n.cat.Chains(n.Context())
	noError(n.T, err)
	for i := range rows {
		sum += rows[i].Term
	}
	return sum
}

// readMany makes the calls of a fetch of many partitions, with little time for them.
func (w *distantWriter) readMany(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Millisecond)
	defer cancel()
	for range 100 {
		if _, _, err := w.Local(ctx, "s"); err != nil {
			return err
		}
	}
	return nil
}

var slowDistances = []distance{{catalog: 600 * time.Millisecond}, {catalog: 3 * time.Second}, {bucket: 2 * time.Second}, {bucket: 5 * time.Second}}

func TestAllSlowWritersServeAndKeepTheirShards(t *testing.T) {
	t.Parallel()
	for _, d := range slowDistances {
		withDistantPair(t, fmt.Sprint(d.catalog, d.bucket), 2, func(n *network, a, b *distantWriter) {
			before := n.terms()
			a.distance.Store(&d)
			b.distance.Store(&d)
			noError(n.T, a.put(AckShared))
			time.Sleep(time.Minute)
			for range 10 {
				noError(n.T, errors.Join(a.put(AckShared), a.readMany(n.Context()), a.Ready()))
			}
			b.distance.Store(&distance{})
			time.Sleep(3 * time.Second)
			a.distance.Store(&distance{})
			time.Sleep(40 * time.Second)
			if moves := n.terms() - before; moves != 0 {
				n.Errorf("%d shards moved", moves)
			}
			n.crash(a.fleetWriter)
			n.after(2500*time.Millisecond, "[2]", b.fleetWriter)
		})
	}
}

func TestOneSlowWriterHandsOverUntilItRecovers(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	for _, d := range slowDistances {
		withDistantPair(t, fmt.Sprint(d.catalog, d.bucket), 2, func(n *network, a, b *distantWriter) {
			before := n.terms()
			a.distance.Store(&d)
			for range 5 {
				_ = a.put(AckShared) // it fails once the shard has moved
			}
			n.after(2*time.Minute, "[2]", b.fleetWriter)
			a.distance.Store(&distance{})
			n.after(time.Minute, "[1 1]", a.fleetWriter, b.fleetWriter)
			if moves := n.terms() - before; moves != 2 {
				n.Errorf("%d moves, want one in each direction", moves)
			}
		})
	}
}

func TestSlowOwnerIsReplacedWithoutAStaleRead(t *testing.T) {
	t.Parallel()
	for name, taker := range map[string]distance{"fast taker": {}, "slow taker": {catalog: 2 * time.Second}} {
		withDistantPair(t, name, 1, func(n *network, a, b *distantWriter) {
			a.distance.Store(&distance{catalog: 2 * time.Second})
			b.distance.Store(a.distance.Load())
			time.Sleep(time.Minute)
			noError(n.T, a.readMany(n.Context()))
			b.distance.Store(&taker)
			n.routes.Store("* a", refused)
			a.noCatalog.Store(true)
			for end := time.Now().Add(3 * time.Minute); b.Term(0) == 0 && time.Now().Before(end); {
				time.Sleep(10 * time.Millisecond)
			}
			if a.readMany(n.Context()) == nil {
				n.Error("the old owner still serves reads")
			}
			noError(n.T, b.put(AckShared))
		})
	}
}

func TestRequestsShareTheCheckOfAClaim(t *testing.T) {
	t.Parallel()
	withDistantPair(t, "heartbeats have stopped", 1, func(n *network, a, b *distantWriter) {
		b.kill()
		a.auto.halt(n.Context())
		a.distance.Store(&distance{catalog: time.Second})
		time.Sleep(3 * assign.Trust)
		a.claimChecks.Store(0)
		var reads sync.WaitGroup
		for range 100 {
			reads.Go(func() {
				if _, _, err := a.Local(n.Context(), "s"); err != nil {
					n.Error(err)
				}
			})
		}
		reads.Wait()
		if checks := a.claimChecks.Load(); checks < 1 || checks > 2 {
			n.Errorf("%d checks for one wave of requests", checks)
		}
		a.distance.Store(&distance{catalog: time.Minute})
		if _, _, err := a.Local(n.Context(), "s"); !errors.Is(err, catalog.ErrUnavailable) {
			n.Errorf("beyond the limit, a read returned %v", err)
		}
	})
}
