package witness_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

func (s *site) guard(shards uint32) *witness.Guard {
	_, err := s.cat.EnsureTopology(s.t.Context(), catalog.Topology{
		Epoch: 1, Shards: shards, Class: segment.ClassStandard, Buckets: []string{"mem"}, Settle: true, State: catalog.TopologyOpen,
	})
	s.must(err)
	return witness.NewGuard(s.cat, s.classes, slog.New(slog.DiscardHandler))
}

func TestReaderChecksOnlyItsChain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		cat := s.guard(256).Catalog()
		for range 20 {
			if _, err := cat.Stream(t.Context(), "s"); witness.IsStale(err) {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		if s.gets.Load() != 3 || s.puts.Load() != 0 {
			t.Errorf("%d GETs and %d PUTs, want the witness, one head and one slot", s.gets.Load(), s.puts.Load())
		}
	})
}

func TestRunningReaderNoticesARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		g := s.guard(2)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go g.Run(ctx)
		synctest.Wait()
		backup := s.cat.Snapshot()
		s.must(s.process().Advance(ctx))
		time.Sleep(3 * time.Second)
		s.must(g.Err())
		s.cat.Restore(backup)
		time.Sleep(2 * time.Second)
		_, err := g.Catalog().Plan(ctx, catalog.PlanRequest{Stream: "s"})
		s.stale(err)
	})
}

// The reader never saw the lost commit, and the driver hides the outage by waiting.
func TestFirstReadAfterARestore(t *testing.T) {
	for _, waiting := range []string{"Topologies", "Plan", "PlanStreams"} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t)
			s.guard(1)
			restoreAt := ""
			cat := witness.NewGuard(verbs.Around(s.cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
				if v.Name == restoreAt {
					restoreAt = ""
					backup := s.cat.Snapshot()
					s.must(s.process().Advance(ctx))
					time.Sleep(time.Second)
					s.cat.Restore(backup)
				}
				return do(ctx)
			}), s.classes, slog.New(slog.DiscardHandler)).Catalog()
			_, err := cat.Streams(t.Context(), "", 1)
			s.must(err)
			time.Sleep(time.Second)
			restoreAt = waiting
			requests := []catalog.PlanRequest{{Stream: "s"}}
			if waiting == "PlanStreams" {
				requests = append(requests, catalog.PlanRequest{Stream: "t"})
			}
			_, err = streambatch.PlanStreams(t.Context(), cat, requests)
			s.stale(err)
		})
	}
}

// No guarded call sees a pause here, so only the driver's count reveals the restore.
func TestRestoreWithoutAPause(t *testing.T) {
	for _, during := range []string{"Settings", "Chains", "Plan"} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t)
			s.guard(1)
			var restores int64
			g := witness.NewGuard(verbs.Around(s.cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
				if v.Name == during && restores == 0 {
					restores++
					backup := s.cat.Snapshot()
					s.must(s.process().Advance(ctx))
					s.cat.Restore(backup)
				}
				return do(ctx)
			}), s.classes, slog.New(slog.DiscardHandler))
			g.WatchIncarnations(func() int64 { return restores })
			s.must(g.Start(t.Context()))
			_, err := g.Catalog().Settings(t.Context())
			s.must(err)
			_, err = g.Catalog().Plan(t.Context(), catalog.PlanRequest{Stream: "s"})
			s.stale(err)
		})
	}
}

// A read waits out a restore and reads the restored catalog, which is current again when it is checked.
func TestReadOfARestoredCatalogIsRepeated(t *testing.T) {
	const betweenPolls = 1050 * time.Millisecond // so that the guard never sees half of a repair
	for _, c := range []struct {
		name         string
		rebuilt      bool
		reconnected  bool
		currentAfter time.Duration
	}{
		{name: "rebuilt before the check", rebuilt: true},
		{name: "rebuilt during the check", rebuilt: true, currentAfter: betweenPolls},
		{name: "another database caught up before the check", reconnected: true},
		{name: "another database caught up during the check", reconnected: true, currentAfter: betweenPolls},
		{name: "the same database caught up during the check", currentAfter: betweenPolls},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, ctx := newSite(t), t.Context()
				s.guard(1)
				backup, chain := s.cat.Snapshot(), segment.Chain{Epoch: 1}
				_, err := s.cat.AcquireChain(ctx, catalog.Acquire{Chain: chain, Owner: segment.UUID{1}, Lease: time.Minute})
				s.must(errors.Join(err, s.process().Advance(ctx)))
				current := s.cat.Snapshot()
				repair := func() {
					s.cat.Restore(current)
					if c.rebuilt {
						mark, err := witness.Revoke(ctx, s.classes, 1)
						s.must(errors.Join(err, witness.Adopt(ctx, s.cat, mark)))
					}
				}
				var restored bool
				var incarnations int64
				g := witness.NewGuard(verbs.Around(s.cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
					if v.Name != "Terms" || restored {
						return do(ctx)
					}
					restored = true
					time.Sleep(time.Second)
					if c.reconnected {
						incarnations++
					}
					s.cat.Restore(backup)
					err := do(ctx)
					if c.currentAfter == 0 {
						repair()
					} else {
						time.AfterFunc(c.currentAfter, repair)
					}
					return err
				}), s.classes, slog.New(slog.DiscardHandler))
				g.Lag = 3 * time.Second
				g.WatchIncarnations(func() int64 { return incarnations })
				s.must(g.Start(ctx))
				terms, err := g.Catalog().Terms(witness.Reading(ctx, chain), chain)
				if err != nil || len(terms) != 1 {
					t.Errorf("read %d terms with error %v, want the one that the backup lacks", len(terms), err)
				}
			})
		})
	}
}

func TestStandbyMayLagBriefly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		g := s.guard(1)
		g.Lag = 3 * time.Second
		standby := s.cat.Snapshot()
		s.must(s.process().Advance(t.Context()))
		primary := s.cat.Snapshot()
		s.cat.Restore(standby)
		time.AfterFunc(5*time.Second, func() { s.cat.Restore(primary) })
		s.stale(g.Start(t.Context()))
		s.must(g.Start(t.Context()))
	})
}

func TestReadsContinueDuringABucketOutage(t *testing.T) {
	s := newSite(t)
	s.fault = func(faultstore.Call) faultstore.Fault { return faultstore.Fault{Kind: faultstore.NotApplied} }
	g := s.guard(1)
	s.must(g.Start(t.Context()))
	_, err := g.Catalog().Streams(t.Context(), "", 1)
	s.must(err)
}

func TestReadsOverLostRegistrations(t *testing.T) {
	for lost := range 3 {
		synctest.Test(t, func(t *testing.T) {
			x, row := audittest.New(t, memstore.Options{}), audittest.Write{Stream: "s", Rows: 1}
			db := x.DB.(*memory.Catalog)
			x.Slot(row)
			backup := db.Snapshot()
			for range lost {
				x.Slot(row)
			}
			db.Restore(backup)
			var log strings.Builder
			cat := witness.NewGuard(db, x.Classes, slog.New(slog.NewTextHandler(&log, nil))).Catalog()
			_, err := cat.Plan(x.Ctx(), catalog.PlanRequest{Stream: "s"})
			if (err == nil) != (lost == 0) || witness.IsStale(err) != (lost == 2) || strings.Contains(log.String(), "WARN") != (lost == 1) {
				t.Errorf("%d lost slots: error %v, log %q", lost, err, log.String())
			}
			x.Clock.Advance(2 * audittest.OwnerLease)
			_, err = x.Auditor("a", auditor.Config{}).Once(x.Ctx(), auditor.OnceOptions{})
			x.Must(err)
			if s, err := cat.Stream(x.Ctx(), "s"); err != nil || int(s.Last.Seq) != 1+lost {
				t.Errorf("after replaying %d slots: %+v, %v", lost, s, err)
			}
		})
	}
}

func TestReadsAroundOneUnregisteredSlot(t *testing.T) {
	t.Parallel()
	for _, registered := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			x := audittest.New(t, memstore.Options{})
			db := x.DB.(*memory.Catalog)
			x.Slot(audittest.Write{Stream: "s", Rows: 1}, audittest.Write{Stream: "other", Rows: 1})
			before := db.Snapshot()
			x.Slot(audittest.Write{Stream: "s", Rows: 1})
			after := db.Snapshot()
			db.Restore(before)
			defer db.Restore(after)
			guard := witness.NewGuard(db, x.Classes, slog.New(slog.DiscardHandler))
			cat := guard.Catalog()
			for _, unaffected := range []catalog.PlanRequest{{Stream: "other"}, {Stream: "s", To: segment.Pos{Epoch: 1, Seq: 2}}} {
				_, err := cat.Plan(x.Ctx(), unaffected)
				x.Must(err)
			}
			_, err := witness.RegisteredOnly(cat).Plan(x.Ctx(), catalog.PlanRequest{Stream: "s"})
			x.Must(err)
			if registered { // by a slow writer
				time.AfterFunc(3*time.Second, func() { db.Restore(after) })
			}
			plan, err := cat.Plan(x.Ctx(), catalog.PlanRequest{Stream: "s"})
			if registered && (err != nil || len(plan.Refs) != 2) || !registered && !errors.Is(err, catalog.ErrUnavailable) {
				t.Errorf("registered %t: %d refs, %v", registered, len(plan.Refs), err)
			}
			_, listed := cat.Streams(x.Ctx(), "", 10)
			_, scanned := cat.ChainRefs(x.Ctx(), x.Chain, 1, 10)
			slots, err := guard.Unregistered(x.Ctx())
			if x.Must(err); (listed == nil) != registered || (scanned == nil) != registered || (len(slots) == 0) != registered {
				t.Errorf("registered %t: %v; %v; %v", registered, listed, scanned, slots)
			}
			x.Clock.Advance(time.Hour)
			report, err := check.Fsck(x.Ctx(), db, x.Classes, check.Config{})
			if x.Must(err); (report.Verdict == check.Clean) != registered {
				t.Errorf("registered %t: fsck says %s", registered, report.Verdict)
			}
		})
	}
}

func TestSlowReadWaitsForAnUploadInFlight(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := audittest.New(t, memstore.Options{})
		db := x.DB.(*memory.Catalog)
		x.Slot(audittest.Write{Stream: "s", Rows: 1})
		uploaded := false
		slow := verbs.Around(db, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
			if v.Name == "Plan" && !uploaded {
				uploaded = true
				unregistered := db.Snapshot()
				x.Slot(audittest.Write{Stream: "s", Rows: 1})
				registered := db.Snapshot()
				db.Restore(unregistered)
				time.AfterFunc(2*time.Second, func() { db.Restore(registered) })
				time.Sleep(time.Second)
			}
			return do(ctx)
		})
		cat := witness.NewGuard(slow, x.Classes, slog.New(slog.DiscardHandler)).Catalog()
		if plan, err := cat.Plan(x.Ctx(), catalog.PlanRequest{Stream: "s"}); err != nil || len(plan.Refs) != 2 {
			t.Errorf("%d refs, %v", len(plan.Refs), err)
		}
	})
}

func TestMain(m *testing.M) {
	segment.KeepCoders(4) // encoders created in one synctest bubble cannot be used in another
	m.Run()
}

// The catalog replays one lost slot after each lookup of the chain, and then stops.
func TestReadsDuringAReplay(t *testing.T) {
	const lost = 8
	for _, c := range []struct {
		lag     time.Duration
		standby bool
	}{{}, {lag: 3 * time.Second}, {3 * time.Second, true}} {
		for replayed := 1; replayed <= lost; replayed++ {
			synctest.Test(t, func(t *testing.T) {
				x := audittest.New(t, memstore.Options{})
				db := x.DB.(*memory.Catalog)
				var steps []func()
				for range 1 + lost {
					x.Slot(audittest.Write{Stream: "s", Rows: 1})
					state := db.Snapshot()
					steps = append(steps, func() { db.Restore(state) })
				}
				defer steps[lost]()
				steps[0]()
				steps, from := steps[1:1+replayed], time.Now().Add(c.lag/3)
				g := witness.NewGuard(verbs.Around(db, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
					err := do(ctx)
					if v.Name == "Chain" && len(steps) > 0 && !time.Now().Before(from) {
						steps[0]()
						steps = steps[1:]
					}
					return err
				}), x.Classes, slog.New(slog.DiscardHandler))
				g.Lag, g.Standby = c.lag, func(context.Context) bool { return c.standby }
				s, err := g.Catalog().Stream(x.Ctx(), "s")
				complete := err == nil && s.Last.Seq == 1+lost
				if c.standby && err != nil || !c.standby && !complete && !errors.Is(err, catalog.ErrRolledBack) {
					t.Errorf("%+v, %d slots replayed: the stream ends at %v: %v", c, replayed, s.Last, err)
				}
			})
		}
	}
}
