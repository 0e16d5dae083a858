package rebuild_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func TestRandomHistories(t *testing.T) {
	effort.Large(t)
	names := []string{"a", "b", "big", "big" + strings.Repeat("é", 90)}
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			onSite(t, func(s *site) {
				rng := rand.New(rand.NewPCG(seed, 0))
				pick := func() string { return names[rng.IntN(len(names))] }
				for range 40 {
					switch name, n := pick(), rng.IntN(20); {
					case n < 3 && len(s.want[name]) > 0:
						s.trim(name, 1+rng.IntN(len(s.want[name])))
					case n == 3 && len(s.want[name]) > 0:
						s.remove(name)
					case n == 4:
						s.reshard(1 + rng.Uint32N(2))
					case n == 5 || n == 6:
						s.compact()
					case n == 7:
						s.drain()
					case n == 8:
						if r := s.recovers(); !r.Verified || len(r.Notes)+len(r.Damaged) > 0 {
							s.Fatalf("%+v", r)
						}
					default:
						s.slot(name, pick(), pick(), name)
					}
				}
				if seed%2 == 1 {
					s.compact() // which writes the trims as the first release did
					s.dropJournal()
				}
				s.recovers()
				if rows := s.quarantined(); rows != 0 {
					s.Errorf("%d published rows are offered for salvage", rows)
				}
				s.converges()
			})
		})
	}
}

func TestSettingsAndDeletionsSurviveWithoutAnAuditor(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("a", "gone", "a", "back", "a")
		s.trim("a", 2)
		s.remove("gone")
		s.remove("back")
		s.slot("back")
		policy := catalog.Retention{Mode: catalog.RetentionInterest, Age: time.Hour}
		must(s.Catalog.SetRetention(s.ctx, 1, policy))
		must(s.Catalog.SetReadGrace(s.ctx, 3*time.Hour))
		must(s.Catalog.SeedOrphanGrace(s.ctx, 9*time.Hour))
		for _, c := range []catalog.StateChange{{Key: "cursors/x", Value: []byte("1")}, {Key: "cursors/y"}, {Key: "cursors/y", Delete: true, Expect: catalog.AnyVersion}} {
			s.ok(journal.Batch(s.ctx, func(ctx context.Context) error {
				_, err := s.Catalog.UpdateState(ctx, c)
				return err
			}))
		}
		for range 2 {
			if r := s.recovers(); r.Rows != 2 || r.Streams != 2 {
				s.Errorf("%+v", r)
			}
			if !must(s.Catalog.Stream(s.ctx, "gone")).Deleted || must(s.Catalog.Stream(s.ctx, "back")).Deleted {
				s.Error("wrong streams are listed as deleted")
			}
			for _, e := range must(s.Catalog.Topologies(s.ctx)) {
				if e.Retention != policy {
					s.Errorf("%+v", e)
				}
			}
			if got := must(s.Catalog.Settings(s.ctx)); got.ReadGrace.Value != 3*time.Hour || got.OrphanGrace.Value != 9*time.Hour {
				s.Errorf("%+v", got)
			}
			if got := must(catalog.AllState(s.ctx, s.Catalog, "cursors/")); len(got) != 1 || string(got[0].Value) != "1" {
				s.Errorf("%+v", got)
			}
		}
	})
}

func TestStaleCatalogDoesNotOverrideTheJournal(t *testing.T) {
	onSite(t, func(s *site) {
		stale := memory.New(memory.Options{})
		must(stale.Init(s.ctx, must(s.Catalog.Settings(s.ctx)).Deployment))
		must(stale.SeedReadGrace(s.ctx, time.Second))
		must(s.Catalog.SetReadGrace(s.ctx, time.Hour))
		for range 20 { // each attempt takes an entry number
			if err := journal.New(stale, s.Classes).Maintain(s.ctx); !errors.Is(err, catalog.ErrRolledBack) {
				s.Fatal(err)
			}
		}
		s.rebuild(func(o *rebuild.Options) { o.Previous = stale })
		if got := must(s.Catalog.Settings(s.ctx)).ReadGrace.Value; got != time.Hour {
			s.Errorf("read grace %v", got)
		}
	})
}

func TestRetentionContinues(t *testing.T) {
	onSite(t, func(s *site) {
		keep := func(rows uint64) {
			for _, e := range must(s.Catalog.Topologies(s.ctx)) {
				must(s.Catalog.SetRetention(s.ctx, e.Epoch, catalog.Retention{Mode: catalog.RetentionInterest, Rows: rows, SegmentBytes: 1}))
			}
			s.drain()
			s.want["a"] = s.want["a"][len(s.want["a"])-int(rows):]
		}
		for range 4 {
			s.slot("a")
		}
		keep(3)
		s.recovers()
		keep(1)
		s.converges()
	})
}

func TestConsumersKeepTheirCursors(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("a", "a", "a")
		must(s.open().CreateConsumer(s.ctx, 0, "kept", 1))
		must(s.open().CreateConsumer(s.ctx, 0, "removed", 0))
		s.slot("a")
		s.ok(s.open().RemoveConsumer(s.ctx, 0, "removed"))
		s.reshard(2)
		must(s.Catalog.AckClosed(s.ctx, firstChain, "kept", 2))
		s.ok(s.MaintainJournal(s.ctx))
		s.recovers()
		for _, c := range must(s.Catalog.Chains(s.ctx)) {
			want := segment.Consumer{Name: "kept"}
			if c.Epoch == 1 {
				want.Cursor = 2
			}
			if !slices.Equal(c.Consumers, []segment.Consumer{want}) {
				s.Errorf("chain %s has %v", c.Chain, c.Consumers)
			}
		}
	})
}

func TestHalfDoneReshard(t *testing.T) {
	for _, step := range []string{"opening", "closing", "closed"} {
		onSite(t, func(s *site) {
			s.slot("a", "b")
			s.stop()
			r := node.Reshard{Node: &s.Node, AfterStep: func(at string) error { return map[string]error{step: context.Canceled}[at] }}
			err := r.Run(s.ctx, node.Change{Epoch: func(t catalog.Topology) (catalog.Topology, error) {
				t.Shards, t.Settle = 3, false
				return t, nil
			}})
			if report := s.recovers(); !errors.Is(err, context.Canceled) || report.Epoch != 3 || report.Shards != 3 {
				s.Fatalf("after %s (%v): %+v", step, err, report)
			}
			s.slot("a", "b")
			s.recovers()
			s.converges()
		})
	}
}

func TestOldWriterAndCatalogAreFenced(t *testing.T) {
	onSite(t, func(s *site) {
		published := s.slot("a")
		old, raced := s.Catalog, false
		var local localtier.Result
		s.rebuild(func(o *rebuild.Options) {
			o.Progress = func(step string, _, _ int) {
				if strings.HasPrefix(step, "Finding") && !raced { // after the listing
					raced, published = true, s.slot("a")
					local = must(s.writer.Append(s.ctx, "a", []segment.Row{{}, {}}, localtier.AckLocal))
				}
			}
		})
		if _, err := s.writer.Append(s.ctx, "a", []segment.Row{{}}, localtier.AckShared); err == nil {
			s.Error("the old writer acknowledged a shared row")
		}
		s.abandon()
		_, err := old.DeleteStream(s.ctx, "a")
		if !errors.Is(err, catalog.ErrRolledBack) || !errors.Is(check.Verify(s.ctx, old, s.Classes), catalog.ErrRolledBack) {
			s.Errorf("the old catalog is still usable: %v", err)
		}
		s.converges()
		if got := s.keys(segment.SegPrefix); !slices.Equal(got, []string{segment.SlotKey(firstChain, 3)}) {
			s.Errorf("slots %v, want only the fence", got)
		}
		if rows := s.quarantined(); rows != 3 {
			s.Errorf("%d rows to salvage, want 3", rows)
		}
		s.ok(s.reader().Check(s.ctx, "a", published))
		for _, term := range []segment.Term{1, 2, 9} { // the lost catalog may have issued any
			if err := s.reader().Check(s.ctx, "a", segment.Token{Epoch: 1, Term: term, Seq: local.Last}); !errors.Is(err, catalog.ErrForked) {
				s.Errorf("token of an unpublished row of term %d: %v", term, err)
			}
		}
	})
}

func TestTokensOfDeletedSlots(t *testing.T) {
	for _, want := range []error{nil, catalog.ErrNoPosition} {
		onSite(t, func(s *site) {
			first := s.slot("a")
			s.stop()
			second := s.slot("a")
			if s.drain(); want != nil {
				s.dropJournal()
			}
			for range 2 {
				s.recovers()
				s.ok(s.reader().Check(s.ctx, "a", second))
				if err := s.reader().Check(s.ctx, "a", first); !errors.Is(err, want) {
					s.Errorf("got %v, want %v", err, want)
				}
			}
		})
	}
}

// The journal has the terms of the deleted slots, and the lost slots follow them directly.
func TestTokensBeforeLostSlots(t *testing.T) {
	for name, c := range map[string]struct {
		takeover bool
		want     error
	}{
		"one slot":                {want: nil},
		"a fence and a next slot": {takeover: true, want: catalog.ErrNoPosition},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				token := s.slot("a")
				s.drain()
				from := must(s.Catalog.Chain(s.ctx, firstChain)).AbsorbedEnd
				if s.open(); c.takeover {
					token = segment.Token{Epoch: 1, Term: must(s.Catalog.Chain(s.ctx, firstChain)).Term, Seq: token.Seq + 1}
					s.failOver()
				}
				s.slot("a")
				end := must(s.Catalog.Chain(s.ctx, firstChain)).AbsorbedEnd
				s.stop()
				s.slot("a")
				s.stop()
				for id := from; id < end; id++ {
					s.delete(segment.SlotKey(firstChain, id))
				}
				for range 2 {
					s.rebuild()
					if err := s.reader().Check(s.ctx, "a", token); !errors.Is(err, c.want) {
						s.Errorf("got %v, want %v", err, c.want)
					}
				}
			})
		})
	}
}

// The oldest slot is the fence of term 2, so the lost slots were of term 1.
func TestTokensBeforeLostSlotsAndAFence(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("a")
		published := s.slot("a")
		s.failOver()
		reused := s.slot("a")
		s.stop()
		s.delete(segment.SlotKey(firstChain, 1), segment.SlotKey(firstChain, 2))
		s.rebuild()
		s.ok(s.reader().Check(s.ctx, "a", published))
		unpublished := segment.Token{Epoch: 1, Term: published.Term, Seq: reused.Seq}
		if err := s.reader().Check(s.ctx, "a", unpublished); !errors.Is(err, catalog.ErrForked) {
			s.Errorf("token of an unpublished row: %v", err)
		}
	})
}

func TestKilledAtEveryRequest(t *testing.T) {
	effort.Long(t)
	opts := faultstore.SweepOptions{Forms: []faultstore.Form{faultstore.FormCrash, faultstore.FormCrashAfter}}
	faultstore.Sweep(t, opts, func(t *testing.T, f *faultstore.Injector) {
		onSite(t, func(s *site) {
			s.slot("a", "b", "a")
			s.trim("a", 1)
			s.stop()
			partial := memory.New(memory.Options{})
			o := options(objstore.Classes{"standard": {newStore(f.Wrap(s.store.Driver())), s.Classes["standard"][1]}}, partial)
			o.Concurrency, o.Previous, o.Wait = 1, s.Catalog, func(context.Context, time.Duration) error { return nil }
			if _, err := rebuild.Run(s.ctx, o); (err != nil) != f.Hit() {
				s.Fatalf("fault %t, error %v", f.Hit(), err)
			}
			if r := s.rebuild(func(o *rebuild.Options) { o.Previous = partial }); !r.Verified || len(r.Damaged) > 0 {
				s.Fatalf("%+v", r)
			}
			s.checkRows()
		}, newBucket())
	})
}

func TestLaterRebuildWins(t *testing.T) {
	for _, during := range []string{"Listing", "Matching", "Writing"} {
		onSite(t, func(s *site) {
			s.slot("a")
			s.stop()
			o, started := options(s.Classes, memory.New(memory.Options{})), false
			o.Progress = func(step string, _, _ int) {
				if strings.HasPrefix(step, during) && !started {
					started = true
					s.recovers()
				}
			}
			if _, err := rebuild.Run(s.ctx, o); !errors.Is(err, rebuild.ErrSuperseded) {
				s.Fatalf("during %s: %v", during, err)
			}
			s.slot("a")
			s.checkRows()
		})
	}
}

func TestWaitStopsAuditorsThatOnlyCheckHeads(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("a")
		s.stop()
		var verdict error
		s.rebuild(func(o *rebuild.Options) {
			o.Wait = func(context.Context, time.Duration) error {
				verdict = catalog.CheckHead(*must(segment.DecodeHead(s.get(segment.HeadKey(firstChain)))), must(s.Catalog.Chain(s.ctx, firstChain)))
				return nil
			}
		})
		if s.checkRows(); !errors.Is(verdict, catalog.ErrRolledBack) {
			s.Errorf("during the wait: %v", verdict)
		}
	})
}

func TestDeletedKeyIsNotUsedAgain(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("a")
		s.compact()
		pack := s.keys(segment.PackPrefix)[0]
		s.delete(pack)
		s.recovers()
		if s.converges(); slices.Contains(s.keys(segment.PackPrefix), pack) {
			s.Errorf("%s was written twice", pack)
		}
	})
}
