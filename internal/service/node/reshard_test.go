package node

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/memory"
	"github.com/strandline/strandline/check"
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
