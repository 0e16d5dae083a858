package auditor

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

type listedChains struct {
	catalog.Catalog
	rows []catalog.ChainRow
}

func (listedChains) Monitor() catalog.Monitor { return nil }

func (c listedChains) Chains(context.Context) ([]catalog.ChainRow, error) { return c.rows, nil }

type blockedSettler struct {
	Settler
	calls  atomic.Int64
	resume chan struct{}
}

func (s *blockedSettler) RunOnce(context.Context, segment.Chain, string) (settle.Report, error) {
	s.calls.Add(1)
	<-s.resume
	return settle.Report{Idle: settle.IdleEmpty}, nil
}

// busySettler finds two more slots every time.
type busySettler struct {
	Settler
	calls int
}

func (s *busySettler) RunOnce(context.Context, segment.Chain, string) (settle.Report, error) {
	s.calls++
	return settle.Report{Slots: 2, Resolved: 2}, nil
}

func TestBusyChainEndsItsTurn(t *testing.T) {
	s := &busySettler{}
	a, err := New(Deps{
		ID: "a", Catalog: listedChains{rows: []catalog.ChainRow{{Rewritten: 1, AbsorbedEnd: 6}}},
		Classes: objstore.Classes{string(segment.ClassStandard): {new(objstore.Store)}},
		Settler: s, Logger: slog.New(slog.DiscardHandler), Clock: time.Now,
	}, Config{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := a.runSettle(t.Context()); err != nil || s.calls != 3 {
		t.Errorf("%d batches for 5 pending slots, want 3: %v", s.calls, err)
	}
}

func TestOnlySmallBacklogsSettleConcurrently(t *testing.T) {
	const chains = 10
	for name, c := range map[string]struct {
		backlog, want int64
		limits        Limits
	}{
		"small":          {backlog: smallBacklog, want: DefaultConcurrency},
		"large":          {backlog: smallBacklog + 1, want: 1},
		"limited budget": {backlog: smallBacklog, want: 1, limits: Limits{Requests: 100}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var cat listedChains
			for shard := range segment.Shard(chains) {
				cat.rows = append(cat.rows, catalog.ChainRow{Chain: segment.Chain{Epoch: 1, Shard: shard}, TransitBytes: c.backlog})
			}
			s := &blockedSettler{resume: make(chan struct{})}
			a, err := New(Deps{
				ID: "a", Catalog: cat, Classes: objstore.Classes{string(segment.ClassStandard): {new(objstore.Store)}},
				Settler: s, Budget: &Budget{deps: BudgetDeps{ID: "a"}, limits: c.limits}, Logger: slog.New(slog.DiscardHandler), Clock: time.Now,
			}, Config{})
			if err != nil {
				t.Fatal(err)
			}
			go func() {
				defer close(s.resume)
				synctest.Wait()
				if got := s.calls.Load(); got != c.want {
					t.Errorf("%s: %d chains settle at once, want %d", name, got, c.want)
				}
			}()
			if _, err := a.runSettle(t.Context()); err != nil || s.calls.Load() != chains {
				t.Errorf("%s: %d of %d chains were settled: %v", name, s.calls.Load(), chains, err)
			}
		})
	}
}
