package witness_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// deployment runs a test in virtual time on a new deployment.
func deployment(t *testing.T, shards uint32, test func(*testing.T, *site)) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t)
		_, err := check.Ensure(t.Context(), s.cat, s.classes)
		s.must(err)
		s.guard(shards)
		test(t, s)
	})
}

// machine returns the options of a writer with a disk of its own.
func (s *site) machine() localtier.Options {
	epochs, err := s.cat.Topologies(s.t.Context())
	s.must(err)
	o := localtier.Options{Dir: "/w", Catalog: s.cat, Classes: s.classes, Topology: epochs[0], Steal: true}
	o.Config.WAL.FS, o.Config.MinFreeDisk = powercut.New(), -1
	return o
}

func (s *site) open(o localtier.Options) *localtier.Writer {
	s.t.Helper()
	w, err := localtier.Open(s.t.Context(), o)
	s.must(err)
	return w
}

func (s *site) append(w *localtier.Writer, ack localtier.Ack) error {
	_, err := w.Append(s.t.Context(), "s", []segment.Row{{}}, ack)
	return err
}

// write opens a writer, publishes one slot per row and closes it.
func (s *site) write(o localtier.Options, rows int) {
	s.t.Helper()
	w := s.open(o)
	for range rows {
		s.must(s.append(w, localtier.AckShared))
	}
	s.must(w.Close(s.t.Context()))
}

func (s *site) wantRows(n segment.Seq) {
	s.t.Helper()
	if got, err := s.cat.Stream(s.t.Context(), "s"); err != nil || got.Last.Seq != n {
		s.t.Errorf("the stream ends at %v, want seq %d: %v", got.Last, n, err)
	}
}

func TestRunningWriterReplaysLostSlots(t *testing.T) {
	deployment(t, 1, func(t *testing.T, s *site) {
		w := s.open(s.machine())
		backup, before := s.cat.Snapshot(), s.gets.Load()+s.puts.Load()
		for range 3 {
			s.must(s.append(w, localtier.AckShared))
		}
		if n := s.gets.Load() + s.puts.Load() - before; n != 3 {
			t.Errorf("%d requests for 3 slots", n)
		}
		s.cat.Restore(backup)
		s.must(s.append(w, localtier.AckShared))
		s.wantRows(4)
		s.cat.Restore(backup)
		time.Sleep(6 * time.Second) // an idle writer replays too
		s.wantRows(4)
		s.must(w.Close(t.Context()))
	})
}

func TestIdleWriterStopsOnAStaleCatalog(t *testing.T) {
	deployment(t, 1, func(t *testing.T, s *site) {
		w := s.open(s.machine())
		backup := s.cat.Snapshot()
		s.must(s.process().Advance(t.Context()))
		s.cat.Restore(backup)
		time.Sleep(70 * time.Second)
		s.stale(s.append(w, localtier.AckLocal))
		t.Log(w.Close(t.Context()))
	})
}

type withoutWitness struct{ catalog.Catalog }

func (c withoutWitness) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	if prefix == witness.StateKey {
		return catalog.StatePage{}, witness.ErrNoWitness
	}
	return c.Catalog.ListState(ctx, prefix, after, limit)
}

// A writer of the first release does not advance the witness, so only its slots show its term.
func TestTakeoverWithoutAWitnessIsNotUndone(t *testing.T) {
	deployment(t, 1, func(t *testing.T, s *site) {
		a, b := s.machine(), s.machine()
		s.write(a, 1)
		beforeAcquire := s.cat.Snapshot()
		var beforeFence *memory.Snapshot
		b.Catalog = withoutWitness{s.cat}
		b.Cut = func(step localtier.Step) error {
			if step == localtier.StepAcquired {
				beforeFence = s.cat.Snapshot()
			}
			return nil
		}
		s.write(b, 2)
		s.must(witness.Verify(t.Context(), s.cat, s.classes))
		s.cat.Restore(beforeAcquire)
		_, err := localtier.Open(t.Context(), a)
		s.stale(err)
		s.cat.Restore(beforeFence)
		s.write(a, 1)
		s.wantRows(4)
	})
}

func TestRestartWhileTheBucketRejectsWrites(t *testing.T) {
	deployment(t, 1, func(t *testing.T, s *site) {
		a, until := s.machine(), time.Now().Add(2*time.Minute)
		s.write(a, 1)
		backup := s.cat.Snapshot()
		s.fault = func(c faultstore.Call) (f faultstore.Fault) {
			if c.Op == objstore.OpPut && time.Now().Before(until) {
				f.Kind, f.Err = faultstore.NotApplied, objstore.ErrNoSpace
			}
			return f
		}
		w := s.open(a)
		s.must(errors.Join(s.append(w, localtier.AckLocal), w.Close(t.Context())))
		s.cat.Restore(backup)
		s.stale(s.process().Check(t.Context()))
	})
}

func TestIdleCost(t *testing.T) {
	const each, shards, span = 3, 48, 5 * time.Minute // each: writers, auditors and readers
	deployment(t, shards, func(t *testing.T, s *site) {
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		for i := range segment.Shard(each) {
			o := s.machine()
			for shard := i; shard < shards; shard += each {
				o.Shards = append(o.Shards, shard)
			}
			w := s.open(o)
			defer func() { s.must(w.Close(ctx)) }()
			a, err := (&node.Node{Catalog: s.cat, Classes: s.classes}).NewAuditor(node.AuditorConfig{})
			s.must(err)
			running.Go(func() {
				if err := a.Run(ctx); err != nil {
					t.Error(err)
				}
			})
		}
		for range 3 * each {
			running.Go(func() { witness.NewGuard(s.cat, s.classes, slog.New(slog.DiscardHandler)).Run(ctx) })
		}
		time.Sleep(span + 90*time.Second) // the second journal update still lists what the start wrote
		store := s.classes["standard"].First()
		before := store.Counters()
		time.Sleep(span)
		dollars := 0.0
		for op, n := range store.Counters().Sub(before).Requests {
			price := 0.005 / 1000
			if op == objstore.OpGet || op == objstore.OpHead {
				price = 0.0004 / 1000
			}
			dollars += price * float64(n) * float64(30*24*time.Hour/span)
		}
		// The readiness probes of the readers and auditors add $0.62.
		if t.Logf("$%.2f per month", dollars); dollars == 0 || dollars > 0.38 {
			t.Error("want at most $0.38")
		}
	})
}

func TestTokenOfALostTermNamesRebuild(t *testing.T) {
	deployment(t, 1, func(t *testing.T, s *site) {
		s.write(s.machine(), 1)
		backup := s.cat.Snapshot()
		s.write(s.machine(), 1)
		s.cat.Restore(backup)
		r, err := coldload.New(s.guard(1).Catalog(), s.classes, coldload.Config{})
		s.must(err)
		s.stale(r.Check(t.Context(), "s", segment.Token{Epoch: 1, Term: 2, Seq: 2}))
	})
}

func TestConcurrentEpochIsNoRollback(t *testing.T) {
	deployment(t, 1, func(t *testing.T, s *site) {
		create := func(cat catalog.Catalog, shards uint32) error {
			next := s.machine().Topology
			next.Epoch, next.Shards, next.State = 2, shards, catalog.TopologyOpening
			_, err := check.EnsureEpoch(t.Context(), cat, s.classes, next)
			return err
		}
		overtaken := verbs.Around(s.cat, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
			defer func() { s.must(create(s.cat, 2)) }()
			return do(ctx)
		})
		if err := create(overtaken, 3); err == nil || witness.IsStale(err) {
			t.Errorf("want a conflict with the other change, got %v", err)
		}
	})
}
