package node

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/localtier"
)

func TestReshardClosesChainsConcurrently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &Node{Catalog: memory.New(memory.Options{}), Classes: storeNamed(t, "memory://")}
		_, err := check.Ensure(t.Context(), n.Catalog, n.Classes)
		if err == nil {
			_, err = n.Bootstrap(t.Context(), 2*closeConcurrency)
		}
		if err != nil {
			t.Fatal(err)
		}
		var closing atomic.Int64
		held, release := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, func() { // runs once every goroutine is blocked
			if got := closing.Load(); got != closeConcurrency {
				t.Errorf("%d chains are closing at once, want %d", got, closeConcurrency)
			}
			release()
		})
		r := &Reshard{Node: n, Cut: func(localtier.Step) error {
			closing.Add(1)
			<-held.Done()
			return held.Err()
		}}
		if err := r.Run(t.Context(), Change{Epoch: func(top catalog.Topology) (catalog.Topology, error) {
			top.Shards = 3
			return top, nil
		}}); !errors.Is(err, context.Canceled) || closing.Load() > closeConcurrency+1 {
			t.Errorf("%v after starting %d chains, want a stop at the first error", err, closing.Load())
		}
	})
}

func TestReshardClosesTheOldEpochAgainAfterAFailover(t *testing.T) {
	for call, happened := 1, true; happened; call++ {
		synctest.Test(t, func(t *testing.T) { happened = reshardWithFailover(t, call) })
	}
}

// reshardWithFailover loses the commit that closes the old epoch, just before a later catalog call.
// It returns false if the reshard makes fewer calls.
func reshardWithFailover(t *testing.T, call int) bool {
	t.Helper()
	db := memory.New(memory.Options{})
	var standby *memory.Snapshot
	closed, calls := false, 0
	n := &Node{Classes: storeNamed(t, "memory://")}
	n.Catalog = verbs.Around(db, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
		if closed {
			if calls++; calls == call {
				db.Restore(standby)
			}
		}
		return do(ctx)
	})
	if _, err := check.Ensure(t.Context(), n.Catalog, n.Classes); err != nil {
		t.Fatal(err)
	}
	if _, err := n.Bootstrap(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	r := &Reshard{Node: n, AfterStep: func(step string) error {
		switch step {
		case "closed 0":
			standby = db.Snapshot()
		case "closed":
			closed = true
		}
		return nil
	}}
	if err := r.Run(t.Context(), Change{Epoch: func(top catalog.Topology) (catalog.Topology, error) {
		top.Shards = 3
		return top, nil
	}}); err != nil {
		t.Fatalf("failover at call %d: %v", call, err)
	}
	tops, err := db.Topologies(t.Context())
	if err != nil || tops[0].State != catalog.TopologyClosed || tops[1].State != catalog.TopologyOpen {
		t.Errorf("failover at call %d: got %+v, %v; want a closed and an open epoch", call, tops, err)
	}
	return calls >= call
}
