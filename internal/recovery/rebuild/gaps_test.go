package rebuild_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func (s *site) ops() *streamops.Manager { return streamops.New(s.Catalog, s.Classes, nil) }

func (s *site) rule(prefix string, age time.Duration) {
	s.ok(s.ops().ChangeRule(s.ctx, streamops.RuleChange{Prefix: prefix, Age: age}))
}

// recordsOf returns the journal records that change writes.
func (s *site) recordsOf(change func()) []string {
	before := s.keys(segment.JournalPrefix)
	change()
	return slices.DeleteFunc(s.keys(segment.JournalPrefix), func(key string) bool { return slices.Contains(before, key) })
}

func TestLostRuleHoldsExpiry(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(s *site, key string){
		"newest":  func(s *site, key string) { s.delete(key) },
		"middle":  func(s *site, key string) { s.remove("x"); s.delete(key) },
		"corrupt": func(s *site, key string) { s.put(key, []byte("junk")) },
		"before a restart": func(s *site, key string) {
			s.slot("x")
			s.stop()
			s.delete(key)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				s.slot("logs-legal", "x")
				s.slot("x")
				s.slot("x")
				s.stop()
				must(s.Catalog.SetRetention(s.ctx, 1, catalog.Retention{Mode: catalog.RetentionInterest, Rows: 1, SegmentBytes: 1}))
				s.rule("logs-", time.Second)
				lose(s, s.recordsOf(func() { s.rule("logs-legal", streamops.Forever) })[0])
				for range 2 { // the hold outlasts another rebuild and a change of the rules
					if r := s.rebuild(); !r.ExpiryHeld {
						s.Fatalf("%+v", r)
					}
					s.rule("other", time.Hour)
					s.drain()
					s.checkRows()
				}
				if rules := must(s.ops().Rules(s.ctx)); len(rules) != 2 || !must(s.ops().ConfirmRules(s.ctx)) {
					s.Fatalf("rules %v", rules)
				}
				if r := s.rebuild(); r.ExpiryHeld {
					s.Fatalf("after the confirmation: %+v", r)
				}
				s.drain()
				if rows, _ := s.read("logs-legal", segment.Pos{}); len(rows) > 0 {
					s.Error("nothing expires after the confirmation")
				}
			})
		})
	}
}

func TestEveryConcurrentChangeIsLinked(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		names := []string{"a", "b", "c", "d", "e", "f"}
		s.slot(append(names, "last")...)
		keys := s.recordsOf(func() {
			var wg sync.WaitGroup
			for _, name := range names {
				wg.Go(func() { must(s.Catalog.DeleteStream(s.ctx, name)) })
			}
			wg.Wait()
			s.remove("last")
		})
		for _, key := range keys {
			body := s.get(key)
			s.delete(key)
			if r := s.rebuild(func(o *rebuild.Options) { o.DryRun = true }); !r.ExpiryHeld || len(r.Damaged) != 1 || r.Damaged[0].Key != key {
				s.Errorf("without %s: %+v", key, r)
			}
			s.put(key, body)
		}
		if left := must(catalog.AllState(s.ctx, s.Direct, "journal/unlinked/")); len(keys) != 7 || len(left) != 1 {
			s.Errorf("%d entries, %d of them unlinked", len(keys), len(left))
		}
	})
}

func TestHarmlessGapsHoldNothing(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(s *site, o *rebuild.Options){
		"failed write": func(s *site, _ *rebuild.Options) {
			failing := newStore(faultstore.Wrap(s.store.Driver(), func(c faultstore.Call) (f faultstore.Fault) {
				if strings.HasPrefix(c.Key, segment.JournalPrefix) {
					f = faultstore.Fault{Kind: faultstore.NotApplied, Err: objstore.ErrDenied}
				}
				return f
			}))
			if _, err := journal.New(s.Direct, objstore.Classes{"standard": {failing}}).Catalog().DeleteStream(s.ctx, "a"); !errors.Is(err, objstore.ErrDenied) {
				s.Fatal(err)
			}
		},
		"later checkpoint": func(s *site, _ *rebuild.Options) {
			s.delete(s.recordsOf(func() { s.remove("a") })...)
			s.ok(journal.New(s.Direct, s.Classes).WriteCheckpoint(s.ctx))
		},
		"current catalog": func(s *site, o *rebuild.Options) {
			s.delete(s.recordsOf(func() { s.remove("a") })...)
			o.Previous = s.Direct
		},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				s.slot("a", "b")
				s.stop()
				if r := s.rebuild(func(o *rebuild.Options) { prepare(s, o) }); r.ExpiryHeld || len(r.Notes) > 0 {
					s.Errorf("%+v", r)
				}
				s.checkRows()
			})
		})
	}
}

func TestLastPositionOfAnExpiredStream(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		first := s.slot("idle")
		s.drain()
		last := s.slot("idle", "idle", "new")
		s.slot("busy")
		s.slot("busy")
		must(s.Catalog.SetRetention(s.ctx, 1, catalog.Retention{Mode: catalog.RetentionInterest, Rows: 1, SegmentBytes: 1}))
		s.drain()
		if slices.Contains(s.keys(segment.SegPrefix), segment.SlotKey(firstChain, 2)) {
			s.Fatal("the expired slot still exists")
		}
		s.rebuild()
		for name, want := range map[string]segment.Seq{"idle": last.Seq - 1, "new": last.Seq} {
			if got, err := s.Catalog.Stream(s.ctx, name); err != nil || got.Last.Seq != want {
				s.Errorf("%s ends at %v, want seq %d (%v)", name, got.Last, want, err)
			}
		}
		s.slot("idle")
		if rows, err := s.read("idle", first.Pos().Next()); !errors.Is(err, coldload.ErrTrimmed) {
			s.Errorf("a reader skipped the expired rows: %v, %v", rows, err)
		}
	})
}

func TestPurgeSurvives(t *testing.T) {
	t.Parallel()
	onSite(t, func(s *site) {
		s.slot("alice/1", "alice/2", "bob", "kept")
		s.drain()
		pack := s.keys(segment.PackPrefix)
		if records := s.recordsOf(func() {
			must(s.ops().DeletePrefix(s.ctx, "alice/", streamops.DeleteOptions{Purge: true}))
			s.ok(journal.Batch(s.ctx, func(ctx context.Context) error {
				return s.Catalog.Arm(ctx, catalog.DutyPurge, catalog.StreamID(must(s.Catalog.DeleteStream(ctx, "bob")).ID), "", 0)
			}))
		}); len(records) != 2 {
			s.Errorf("two requests wrote %v", records)
		}
		s.want = map[string][]row{"kept": s.want["kept"]}
		for range 2 { // from the entries, then from a checkpoint
			s.recovers()
			if markers := must(s.Catalog.MarkersOf(s.ctx, catalog.DutyPurge, "", 10)); len(markers) != 3 {
				s.Fatalf("purges %v", markers)
			}
		}
		s.converges()
		if left := must(s.Catalog.MarkersOf(s.ctx, catalog.DutyPurge, "", 10)); len(left) > 0 || slices.Contains(s.keys(segment.PackPrefix), pack[0]) {
			s.Errorf("purges %v; %v became %v", left, pack, s.keys(segment.PackPrefix))
		}
	})
}
