package node

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// A second reshard or an outage may interrupt a writer's move to the next epoch.
func TestEpochsRetryInterruptedOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		n := &Node{Dir: t.TempDir(), Catalog: memory.New(memory.Options{}), Classes: storeNamed(t, "memory://")}
		_, err := check.Ensure(ctx, n.Catalog, n.Classes)
		must(err)
		top, err := n.Bootstrap(ctx, 1)
		must(err)
		addShard := func() error {
			return (&Reshard{Node: n, Drain: time.Minute}).Run(ctx, Change{Epoch: func(top catalog.Topology) (catalog.Topology, error) {
				top.Shards++
				return top, nil
			}})
		}
		var attempts []segment.Epoch
		var last *localtier.Writer
		e := &Epochs{Node: n, CloseTimeout: time.Minute}
		e.Open = func(ctx context.Context, top catalog.Topology) (*localtier.Writer, error) {
			switch attempts = append(attempts, top.Epoch); len(attempts) {
			case 2:
				return nil, catalog.ErrUnavailable
			case 3:
				must(addShard())
			}
			return localtier.Open(ctx, n.WriterOptions(top))
		}
		e.Serve = func(_ context.Context, w *localtier.Writer, top catalog.Topology) {
			if last = w; top.Epoch > 1 {
				stop()
			}
		}
		must(e.Start(ctx, top))
		must(addShard())
		must(errors.Join(e.Run(ctx), last.Close(t.Context())))
		if want := []segment.Epoch{1, 2, 2, 3}; !slices.Equal(attempts, want) {
			t.Errorf("opened epochs %v, want %v", attempts, want)
		}
	})
}
