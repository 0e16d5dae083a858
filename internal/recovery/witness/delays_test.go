package witness_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/recovery/witness"
)

type distantCatalog struct{ catalog.Catalog }

func (distantCatalog) Server() catalog.Server { return distantServer{} }

type distantServer struct{ catalog.NoServer }

func (distantServer) Delay() time.Duration { return time.Second }

func TestReadsOfASlowCatalogShareScans(t *testing.T) {
	for perCall, want := range map[time.Duration]error{3 * time.Second: nil, 30 * time.Second: catalog.ErrUnavailable} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t)
			s.guard(1)
			var scans atomic.Int64
			slow := verbs.Around(s.cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
				if v.Name == "Chains" {
					scans.Add(1)
				}
				if wakeup.Sleep(ctx, perCall) != nil {
					return catalog.ErrUnavailable
				}
				return do(ctx)
			})
			cat := witness.NewGuard(distantCatalog{slow}, s.classes, slog.New(slog.DiscardHandler)).Catalog()
			var reads sync.WaitGroup
			for range 50 {
				time.Sleep(300 * time.Millisecond)
				reads.Go(func() {
					if _, err := cat.Streams(t.Context(), "", 1); !errors.Is(err, want) {
						t.Errorf("at %v per call: %v, want %v", perCall, err, want)
					}
				})
			}
			reads.Wait()
			if scans.Load() > 2 {
				t.Errorf("%d scans for 50 reads", scans.Load())
			}
		})
	}
}

func TestRestoreOfASlowCatalogIsNoticed(t *testing.T) {
	for _, restarts := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t)
			s.guard(1)
			var incarnations atomic.Int64
			g := witness.NewGuard(distantCatalog{s.cat}, s.classes, slog.New(slog.DiscardHandler))
			g.WatchIncarnations(incarnations.Load)
			_, err := g.Catalog().Streams(t.Context(), "", 1)
			s.must(err)
			backup := s.cat.Snapshot()
			s.must(s.process().Advance(t.Context()))
			s.cat.Restore(backup)
			if restarts {
				incarnations.Add(1)
			} else {
				time.Sleep(17 * time.Second)
			}
			_, err = g.Catalog().Streams(t.Context(), "", 1)
			s.stale(err)
		})
	}
}

// A check reads several chains at once, so it can wait for new connections while an open one responds.
func TestReadOutlastsAStalledCheck(t *testing.T) {
	for stall, want := range map[time.Duration]error{12 * time.Second: nil, time.Hour: catalog.ErrUnavailable} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t)
			s.guard(1)
			end := time.Now().Add(stall)
			stalled := verbs.Around(s.cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
				if v.Name == "Chain" && wakeup.Sleep(ctx, time.Until(end)) != nil {
					return catalog.ErrUnavailable
				}
				return do(ctx)
			})
			cat := witness.NewGuard(stalled, s.classes, slog.New(slog.DiscardHandler)).Catalog()
			if _, err := cat.Streams(t.Context(), "", 1); !errors.Is(err, want) {
				t.Errorf("a stall of %v: %v, want %v", stall, err, want)
			}
		})
	}
}

func TestChecksShareAQuickConnection(t *testing.T) {
	for perCall, want := range map[time.Duration]int64{time.Millisecond: 0, time.Second: 7} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t)
			s.guard(8)
			var running, overlapping atomic.Int64
			g := witness.NewGuard(verbs.Around(s.cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
				if v.Name == "Chain" {
					overlapping.Add(min(running.Add(1)-1, 1))
					time.Sleep(perCall)
					running.Add(-1)
				}
				return do(ctx)
			}), s.classes, slog.New(slog.DiscardHandler))
			g.ShareConnection()
			_, err := g.Catalog().Streams(t.Context(), "", 1)
			s.must(err)
			if overlapping.Load() != want {
				t.Errorf("at %v per call, %d calls needed another connection, want %d", perCall, overlapping.Load(), want)
			}
		})
	}
}
