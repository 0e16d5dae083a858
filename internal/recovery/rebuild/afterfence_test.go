package rebuild_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/segment"
)

// expectAdviceToRebuild checks that fsck, explain and the sweep's event all name the next step for a slot.
func (s *site) expectAdviceToRebuild(key string) {
	s.Helper()
	const advice = "strandline rebuild"
	report := must(check.Fsck(s.ctx, s.Catalog, s.Classes, check.Config{}))
	if !slices.ContainsFunc(report.Garbage, func(g check.GarbageItem) bool { return g.Key == key && strings.Contains(g.Why, advice) }) {
		s.Errorf("fsck reports %+v", report.Garbage)
	}
	explainer := check.Explainer{Catalog: s.Catalog, Classes: s.Classes}
	if text := must(explainer.Key(s.ctx, key)).Text(); !strings.Contains(text, advice) {
		s.Errorf("explain prints:\n%s", text)
	}
	events := must(s.Catalog.AuditRows(s.ctx, 0, catalog.MaxPage))
	if !slices.ContainsFunc(events, func(e catalog.AuditRow) bool { return e.Subject == key && strings.Contains(e.Detail, advice) }) {
		s.Errorf("the events are %+v", events)
	}
}

// The first rebuild cannot tell that slots are lost, and puts its fence at the first of them.
func TestSlotAfterTheFenceIsRecovered(t *testing.T) {
	effort.Long(t)
	for name, meanwhile := range map[string]func(s *site){
		"at once":         func(*site) {},
		"after appends":   func(s *site) { s.slot("c") },
		"after an audit":  func(s *site) { s.drain() },
		"after a reshard": func(s *site) { s.reshard(2) },
		"after a rebuild": func(s *site) { s.rebuild() },
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				s.slot("a")
				s.slot("a")
				token := s.slot("a", "a")
				second, third := s.damageSlot(2, false), s.damageSlot(3, false)
				s.rebuild()
				meanwhile(s)
				third()
				s.sweep()
				s.expectAdviceToRebuild(segment.SlotKey(firstChain, 3))
				for range 2 {
					if !s.rebuild().Incomplete() {
						s.Fatal("the rebuild does not report the lost slot")
					}
					s.expectLost("a")
					if rows, err := s.read("a", segment.Pos{Epoch: 1, Seq: 3}); err != nil || !slices.Equal(rows, s.want["a"][2:]) {
						s.Fatalf("after the lost slot, read %v with error %v", rows, err)
					}
					s.drain()
				}
				second()
				s.recoversFully()
				s.ok(s.reader().Check(s.ctx, "a", token))
			})
		})
	}
}

func TestRowsAfterTheFenceCanBeDeleted(t *testing.T) {
	for name, lost := range map[string]segment.ID{"one lost slot": 1, "two lost slots": 2} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				for range lost + 2 {
					s.slot("a")
				}
				for id := range lost {
					s.damageSlot(2+id, false)
				}
				upload := s.damageSlot(2+lost, false)
				s.rebuild()
				upload()
				if !s.rebuild().Incomplete() {
					s.Fatal("the rebuild does not report the lost slots")
				}
				s.remove("a")
				s.drain()
				if s.sweep(); s.hasSlot(segment.SlotKey(firstChain, 2+lost)) {
					s.Fatal("the slot is kept although its rows were deleted")
				}
			})
		})
	}
}

// A pack has the rows of the slot whose key the fence took, so nothing is missing.
func TestPackAndSlotAfterTheFence(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("a")
		s.stop()
		before := map[string][]byte{}
		for _, key := range s.keys("") {
			before[key] = s.get(key)
		}
		s.slot("a")
		s.compact()
		s.slot("a")
		restoreSlot, restorePacks := s.damageSlot(3, false), s.backUp("pack/")
		s.delete(s.keys("")...)
		for key, body := range before {
			s.put(key, body)
		}
		s.rebuild()
		restorePacks()
		restoreSlot()
		s.recovers()
		s.converges()
	})
}

func TestRebuildNamesEveryStreamWithReturnedRows(t *testing.T) {
	effort.Long(t)
	onSite(t, func(s *site) {
		var names []string
		for i := range 600 {
			names = append(names, fmt.Sprintf("gone-%03d", i))
		}
		s.slot(names...)
		s.slot(names...)
		s.slot("kept")
		restore := s.loseSlot(firstChain, 2)
		s.rebuild()
		for _, name := range names {
			s.remove(name)
		}
		for range 4 {
			s.drain()
			time.Sleep(7 * 24 * time.Hour)
		}
		restore()
		notes := strings.Join(s.rebuild().Notes, "\n")
		for _, name := range names {
			if rows, _ := s.read(name, segment.Pos{}); len(rows) == 0 || !strings.Contains(notes, name) {
				s.Fatalf("%s has %d rows, and the notes are:\n%s", name, len(rows), notes)
			}
		}
	})
}

// The name of the deleted stream is erased before its slot returns, so only the operator knows that it was deleted.
func TestRebuildNamesReturnedRowsOfAForgottenStream(t *testing.T) {
	for name, lose := range map[string]func(s *site) (restore func()){
		"after the fence":  func(s *site) func() { s.damageSlot(2, false); return s.damageSlot(3, false) },
		"over the fence":   func(s *site) func() { s.damageSlot(3, false); return s.damageSlot(2, false) },
		"before the fence": func(s *site) func() { return s.loseSlot(firstChain, 2) },
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				for range 3 {
					s.slot("gone", "kept")
				}
				restore := lose(s)
				s.rebuild()
				s.slot("gone")
				s.remove("gone")
				for range 4 {
					s.drain()
					time.Sleep(7 * 24 * time.Hour)
				}
				if _, err := s.Catalog.Stream(s.ctx, "gone"); !errors.Is(err, catalog.ErrNotFound) {
					s.Fatalf("the stream is not forgotten: %v", err)
				}
				restore()
				notes := strings.Join(s.rebuild().Notes, "\n")
				if !strings.Contains(notes, `delete those rows again: ["gone"]`) {
					s.Errorf("the notes are:\n%s", notes)
				}
			})
		})
	}
}
