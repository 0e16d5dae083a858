package broker

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/segment"
)

// remoteOwner is the catalog and the network of a writer that forwards to an automatic writer,
// which sends one heartbeat and no more. Time is virtual.
type remoteOwner struct {
	*memory.Catalog
	address string
	Remote
	broker         *Broker
	frozen, outage atomic.Bool
	replaced       atomic.Bool
	stateFails     atomic.Bool
	received       atomic.Int64
}

func (o *remoteOwner) Chains(ctx context.Context) ([]catalog.ChainRow, error) {
	if o.outage.Load() {
		<-ctx.Done()
		return nil, catalog.ErrUnavailable
	}
	address, term := o.address, segment.Term(1)
	if o.replaced.Load() {
		address, term = "http://c", 2
	}
	return []catalog.ChainRow{{Chain: segment.Chain{Epoch: 1}, Term: term, Address: address, LeaseEnd: time.Now().Add(time.Hour)}}, nil
}

func (o *remoteOwner) Chain(ctx context.Context, _ segment.Chain) (catalog.ChainRow, error) {
	rows, err := o.Chains(ctx)
	if err != nil {
		return catalog.ChainRow{}, err
	}
	return rows[0], nil
}

func (o *remoteOwner) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	if o.stateFails.Load() {
		return catalog.StatePage{}, catalog.ErrUnavailable
	}
	return o.Catalog.ListState(ctx, prefix, after, limit)
}

func (o *remoteOwner) Responds(ctx context.Context, _ string) bool {
	if o.frozen.Load() {
		<-ctx.Done()
	}
	return ctx.Err() == nil
}

// forward delivers an append that the owner takes work to serve, and returns the time beyond that.
func (o *remoteOwner) forward(ctx context.Context, work time.Duration) (time.Duration, error) {
	began := time.Now()
	err := o.broker.As(Caller{}).Deliver(ctx, Delivery{
		Chain: func(s *Session) segment.Chain { return s.ChainOf("s") },
		Remote: func(ctx context.Context, owner string) error {
			o.received.Add(1)
			if wakeup.Sleep(ctx, work) != nil {
				return &UnreachableError{Owner: owner, Cause: context.Cause(ctx), Sent: true}
			}
			return nil
		},
	})
	return time.Since(began) - work, err
}

func withRemoteOwner(t *testing.T, name, address string, test func(*testing.T, *remoteOwner)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			o := &remoteOwner{Catalog: memory.New(memory.Options{}), address: address}
			if _, err := o.Init(t.Context(), segment.UUID{1}); err != nil {
				t.Fatal(err)
			}
			if _, err := o.UpdateState(t.Context(), assign.Member{ID: "b", Address: "http://b", Epoch: 1}.Put()); err != nil {
				t.Fatal(err)
			}
			o.broker = Parts{Catalog: o}.New(RoleWriter, Options{Remote: o})
			o.broker.Serve(nil, catalog.Topology{Epoch: 1, Shards: 1})
			defer time.Sleep(time.Minute) // lookups and probes end
			test(t, o)
		})
	})
}

func TestForwardingToSilentOwner(t *testing.T) {
	withRemoteOwner(t, "nothing new is sent", "http://b", func(t *testing.T, o *remoteOwner) {
		if _, err := o.forward(t.Context(), 0); err != nil {
			t.Fatal(err)
		}
		o.frozen.Store(true)
		time.Sleep(15 * time.Second)
		_, err := o.forward(t.Context(), 0)
		if failed, ok := errors.AsType[*UnreachableError](err); !ok || failed.Redirect || o.received.Load() != 1 {
			t.Errorf("%v after %d forwards", err, o.received.Load())
		}
		o.frozen.Store(false)
		time.Sleep(2 * HoldTime)
		if _, err := o.forward(t.Context(), 0); err != nil {
			t.Errorf("after the owner resumed: %v", err)
		}
	})
	withRemoteOwner(t, "a request in flight ends", "http://b", func(t *testing.T, o *remoteOwner) {
		o.frozen.Store(true)
		_, err := o.forward(t.Context(), assign.DeadAfter+time.Second)
		if failed, ok := errors.AsType[*UnreachableError](err); !ok || !failed.Sent || !errors.Is(failed.Cause, errOwnerSilent) {
			t.Errorf("got %v, want an unknown outcome", err)
		}
	})
	withRemoteOwner(t, "a takeover ends a request in flight", "http://b", func(t *testing.T, o *remoteOwner) {
		o.frozen.Store(true)
		time.AfterFunc(2100*time.Millisecond, func() { o.replaced.Store(true) })
		_, err := o.forward(t.Context(), 3*time.Second)
		if failed, ok := errors.AsType[*UnreachableError](err); !ok || !errors.Is(failed.Cause, errOwnerReplaced) {
			t.Errorf("got %v, want an unknown outcome", err)
		}
	})
	withRemoteOwner(t, "an owner that responds is not silent", "http://b", func(t *testing.T, o *remoteOwner) {
		time.Sleep(time.Minute)
		if _, err := o.forward(t.Context(), time.Minute); err != nil {
			t.Error(err)
		}
	})
}

func TestForwardingDoesNotWaitForTheCatalog(t *testing.T) {
	withRemoteOwner(t, "outage", "http://b", func(t *testing.T, o *remoteOwner) {
		for range 300 {
			if waited, err := o.forward(t.Context(), 100*time.Millisecond); err != nil || waited > 0 {
				t.Fatalf("waited %v: %v", waited, err)
			}
			o.outage.Store(true)
		}
	})
}

func TestForwardingNamesAnEmbeddedOwner(t *testing.T) {
	withRemoteOwner(t, "no address", "", func(t *testing.T, o *remoteOwner) {
		if _, err := o.forward(t.Context(), 0); err == nil || !strings.Contains(err.Error(), "embeds") {
			t.Errorf("got %v", err)
		}
	})
}

func TestFirstForwardDuringCatalogOutage(t *testing.T) {
	withRemoteOwner(t, "the owners are known", "http://b", func(t *testing.T, o *remoteOwner) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go func() { _ = o.broker.WatchOwners(ctx) }()
		synctest.Wait()
		o.outage.Store(true)
		time.Sleep(time.Minute)
		if _, err := o.forward(ctx, 0); err != nil || o.received.Load() != 1 {
			t.Errorf("%d requests arrived: %v", o.received.Load(), err)
		}
	})
}
