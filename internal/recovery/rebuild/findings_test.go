package rebuild_test

import (
	"slices"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/segment"
)

func (s *site) unaccepted() []lostrows.Finding {
	return must(lostrows.Unaccepted(s.ctx, s.Catalog))
}

func (s *site) accept() {
	s.Helper()
	s.ok(rebuild.Accept(s.ctx, s.Catalog, s.Classes, s.unaccepted()))
}

func (s *site) expectUnaccepted(want int) {
	s.Helper()
	r := must(check.Fsck(s.ctx, s.Catalog, s.Classes, check.Config{}))
	if len(r.Unaccepted) != want || (r.Verdict == check.Damage) != (want > 0) {
		s.Fatalf("fsck finds %s with %+v, want %d unaccepted losses", r.Verdict, r.Unaccepted, want)
	}
}

// loseOnlyRowsOf loses a slot with the only row of a stream, and the record of which streams it had.
func (s *site) loseOnlyRowsOf(stream string) (restore func()) {
	s.slot("logs")
	s.slot(stream)
	s.slot("logs")
	return s.loseSlot(firstChain, 2)
}

func TestLossOutlivesTheMarkedStreams(t *testing.T) {
	for name, drop := range map[string]func(*site){
		"deleted": func(s *site) { s.remove("logs") },
		"trimmed": func(s *site) { s.trim("logs", 2) },
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				s.loseOnlyRowsOf("orders")
				s.expectMissing(s.rebuild(), ":2-2", "logs:2-2")
				drop(s)
				for range 3 { // until the stream is forgotten
					s.drain()
					time.Sleep(7 * 24 * time.Hour)
					s.expectScanLost(firstChain)
					s.expectUnaccepted(1)
					s.expectMissing(s.rebuild(), "~audit/0:2-2")
				}
				s.accept()
				for range 2 {
					s.expectUnaccepted(0)
					if r := s.rebuild(); !r.Exact() || len(r.Unaccepted) > 0 {
						s.Fatalf("an accepted loss is reported again: %+v", r)
					}
				}
			})
		})
	}
}

func TestRecoveredRowsNeedNoAcceptance(t *testing.T) {
	onSite(t, func(s *site) {
		restore := s.loseOnlyRowsOf("orders")
		s.rebuild()
		s.expectUnaccepted(1)
		restore()
		if r := s.recovers(); !r.Verified {
			s.Errorf("%+v", r)
		}
		s.expectUnaccepted(0)
	})
}

func TestAcceptanceCoversNoLaterLoss(t *testing.T) {
	onSite(t, func(s *site) {
		keys := s.threeObjects()
		s.delete(keys[1])
		s.expectMissing(s.rebuild(), "big:4-5")
		s.accept()
		s.delete(keys[2])
		if r := s.rebuild(); len(r.Missing) != 1 || len(r.Accepted) != 1 || r.Missing[0].Key != keys[2] {
			s.Errorf("missing %+v, accepted %+v", r.Missing, r.Accepted)
		}
		s.expectUnaccepted(1)
	})
}

func TestUnverifiedShardIsReportedUntilAccepted(t *testing.T) {
	onSite(t, func(s *site) {
		s.threeObjects()
		s.trim("big", 2)
		s.drain()
		s.dropJournal()
		for range 2 {
			if r := s.recovers(); r.Exact() || len(r.Unaccepted) != 1 || !r.Unaccepted[0].Unverified {
				s.Fatalf("%+v", r)
			}
			s.expectUnaccepted(1)
		}
		s.accept()
		if r := s.recovers(); !r.Exact() {
			s.Errorf("after the acceptance: %+v", r)
		}
		s.expectUnaccepted(0)
	})
}

func TestAcceptanceLetsPurgesFinish(t *testing.T) {
	// Each case damages an object of "big", rebuilds, and returns the key that stays in the bucket.
	for name, damage := range map[string]func(*site) string{
		"corrupt slot": func(s *site) string {
			s.slot("a")
			s.slot("big", "a")
			s.slot("big")
			s.stop()
			key := segment.SlotKey(firstChain, 2)
			s.put(key, []byte("junk"))
			s.rebuild()
			return key
		},
		"slot that was put back": func(s *site) string {
			s.slot("big")
			s.slot("big", "unknown")
			s.slot("big")
			restore := s.loseSlot(firstChain, 2)
			s.rebuild()
			s.drain()
			restore()
			return segment.SlotKey(firstChain, 2)
		},
		"corrupt compacted object": func(s *site) string {
			key := s.threeObjects()[1]
			s.put(key, []byte("junk"))
			s.rebuild()
			return key
		},
		"corrupt pack": func(s *site) string {
			s.slot("big")
			s.slot("a", "b")
			s.drain()
			key := s.keys(segment.PackPrefix)[0]
			s.put(key, []byte("junk"))
			s.rebuild()
			return key
		},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				key := damage(s)
				s.ok(s.Catalog.Arm(s.ctx, catalog.DutyPurge, catalog.StreamID(must(s.Catalog.DeleteStream(s.ctx, "big")).ID), "", 0))
				s.drain()
				s.expectUnaccepted(1)
				s.accept()
				for range 3 {
					time.Sleep(48 * time.Hour)
					s.drain()
				}
				if purges := must(s.Catalog.MarkersOf(s.ctx, catalog.DutyPurge, "", 10)); len(purges) > 0 || slices.Contains(s.keys(""), key) {
					s.Errorf("the purges are %+v, and the bucket has %v", purges, s.keys(key))
				}
			})
		})
	}
}
