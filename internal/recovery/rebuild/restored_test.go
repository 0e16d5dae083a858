package rebuild_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/segment"
)

// damageSlot deletes or truncates a slot of the first chain, and returns a function that restores it.
func (s *site) damageSlot(id segment.ID, truncate bool) (restore func()) {
	s.stop()
	key := segment.SlotKey(firstChain, id)
	body := s.get(key)
	if s.delete(key); truncate {
		s.put(key, body[:50])
	}
	return func() { s.put(key, body) }
}

func (s *site) sweep() {
	s.Helper()
	s.stop()
	time.Sleep(48 * time.Hour)
	sweeper := must(s.NewAuditor(node.AuditorConfig{Duties: auditor.Config{Sweep: true}}))
	must(sweeper.Once(s.ctx, auditor.OnceOptions{Linger: 90 * time.Minute}))
}

// recoversFully checks that nothing is reported, also by later rebuilds and after auditors ran.
func (s *site) recoversFully() {
	s.Helper()
	for i := range 3 {
		if r := s.recovers(); !r.Verified || len(r.Damaged) > 0 {
			s.Fatalf("rebuild %d: %+v", i, r)
		}
		if i == 1 {
			s.converges()
		}
	}
}

func TestLastSlotPutBack(t *testing.T) {
	effort.Long(t)
	for damage, truncate := range map[string]bool{"before the fence": true, "over the fence": false} {
		for name, meanwhile := range map[string]func(s *site, restore func()){
			"at once":        func(*site, func()) {},
			"after appends":  func(s *site, _ func()) { s.slot("a", "b") },
			"after an audit": func(s *site, _ func()) { s.drain() },
			"before a sweep": func(s *site, restore func()) { restore(); s.drain(); s.sweep() },
			"only the heads": func(s *site, _ func()) { s.dropJournal() },
		} {
			for rows, last := range map[string][]string{"one row": {"a"}, "three rows": {"a", "c", "a"}} {
				t.Run(damage+"/"+name+"/"+rows, func(t *testing.T) {
					onSite(t, func(s *site) {
						s.slot("a", "a")
						s.slot("b", "b")
						token := s.slot(last...)
						restore := s.damageSlot(3, truncate)
						s.rebuild()
						meanwhile(s, restore)
						restore()
						s.recoversFully()
						s.ok(s.reader().Check(s.ctx, "a", token))
					})
				})
			}
		}
	}
}

func TestOneOfTwoCorruptLastSlotsPutBack(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("a")
		s.slot("a", "a", "a")
		s.slot("a", "a")
		second, third := s.damageSlot(2, true), s.damageSlot(3, true)
		s.rebuild()
		second()
		if r := s.rebuild(); r.Rows != 4 || !r.Incomplete() {
			s.Fatalf("want 4 rows and a loss: %+v", r)
		}
		s.expectLost("a")
		third()
		s.recoversFully()
	})
}

func TestMiddleSlotPutBackAfterItsNeighboursWereDeleted(t *testing.T) {
	for name, meanwhile := range map[string]func(s *site, restore func()){
		"after the auditor":  func(s *site, restore func()) { s.drain(); restore() },
		"before the auditor": func(s *site, restore func()) { restore(); s.drain() },
		"after two rebuilds": func(s *site, restore func()) { s.drain(); s.rebuild(); restore() },
		"with a late upload": func(s *site, restore func()) {
			s.drain()
			restore()
			s.putSlot(3, 1, &segment.Slot{Next: 4, UUID: uuid.New()}, "zombie")
			s.recovers()
		},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				s.slot("a")
				s.slot("b", "b")
				s.slot("a")
				s.slot("a")
				restore := s.damageSlot(2, false)
				s.expectMissing(s.rebuild(), "b:2-3")
				meanwhile(s, restore)
				s.sweep()
				s.recoversFully()
			})
		})
	}
}

func TestSlotThatSurvivedItsDeletionReplacesALostPack(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("a", "b")
		s.slot("a")
		restore := s.backUp("seg/")
		s.compact()
		packs := s.keys("pack/")
		s.slot("big")
		s.drain()
		for _, key := range packs {
			s.delete(key)
		}
		if !s.rebuild().Incomplete() {
			s.Fatal("no rows were lost")
		}
		restore()
		if r := must(check.Fsck(s.ctx, s.Catalog, s.Classes, check.Config{})); !slices.ContainsFunc(r.Garbage, func(g check.GarbageItem) bool {
			return g.Key == segment.SlotKey(firstChain, 1) && g.State == check.Pending
		}) {
			s.Errorf("fsck does not list the slot as kept: %+v", r.Garbage)
		}
		explainer := check.Explainer{Catalog: s.Catalog, Classes: s.Classes}
		if e := must(explainer.Key(s.ctx, segment.SlotKey(firstChain, 1))); e.Situation != check.IsParked {
			s.Errorf("explain does not say that the slot is kept:\n%s", e.Text())
		}
		s.recoversFully()
	})
}

func TestLateUploadDoesNotReplaceALostSlot(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("a")
		s.slot("a")
		s.slot("a")
		s.damageSlot(2, false)
		s.rebuild()
		s.drain()
		s.putSlot(2, 1, &segment.Slot{Next: 2}, "zombie")
		s.expectMissing(s.rebuild(), "a:2-2")
		s.remove("a")
		s.drain()
		if s.sweep(); slices.Contains(s.keys(segment.SlotPrefix(firstChain)), segment.SlotKey(firstChain, 2)) {
			s.Error("the slot is kept although the lost rows were deleted")
		}
	})
}

// The first run closes the shard before its lost last slot. A compacted copy of that slot's rows arrives afterwards.
func TestRowsAfterTheFenceOfAnInterruptedRebuild(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("a")
		last := s.slot("a", "a")
		s.stop()
		before := map[string][]byte{}
		for _, key := range s.keys("") {
			before[key] = s.get(key)
		}
		s.compact()
		restoreObjects, restorePacks := s.backUp("obj/"), s.backUp("pack/")
		s.delete(s.keys("")...)
		for key, body := range before {
			s.put(key, body)
		}
		s.damageSlot(2, false)
		o := options(s.Classes, nil)
		o.Create = func(context.Context) (catalog.Catalog, error) { return nil, catalog.ErrUnavailable }
		if _, err := rebuild.Run(s.ctx, o); !errors.Is(err, catalog.ErrUnavailable) {
			s.Fatalf("the interrupted rebuild returned %v", err)
		}
		restoreObjects()
		restorePacks()
		for range 2 {
			s.recovers()
			if row := must(s.Catalog.Chain(s.ctx, firstChain)); row.NextSeq != last.Seq+1 || !row.Closed {
				s.Fatalf("the shard's last row is %d, and its state is %+v", last.Seq, row)
			}
		}
		s.converges()
	})
}
