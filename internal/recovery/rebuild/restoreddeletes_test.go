package rebuild_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// loseUnknownStream loses slot 2, which has rows of "a" and the only row of "unknown", and rebuilds.
// The rebuild can only mark the loss in "a" and "b".
func (s *site) loseUnknownStream() (restore func()) {
	s.slot("a", "b")
	s.slot("a", "unknown")
	s.slot("b")
	restore = s.loseSlot(firstChain, 2)
	s.rebuild()
	return restore
}

func TestRestoredSlotIsKeptForAnUnknownStream(t *testing.T) {
	onSite(t, func(s *site) {
		restore := s.loseUnknownStream()
		s.remove("a")
		s.remove("b")
		s.drain()
		restore()
		for range 2 {
			s.sweep()
		}
		s.rebuild()
		s.checkStream("unknown")
	})
}

func TestPurgeWaitsForARestoredSlot(t *testing.T) {
	onSite(t, func(s *site) {
		restore := s.loseUnknownStream()
		s.drain()
		restore()
		s.ok(s.Catalog.Arm(s.ctx, catalog.DutyPurge, catalog.StreamID(must(s.Catalog.DeleteStream(s.ctx, "a")).ID), "", 0))
		delete(s.want, "a")
		s.drain()
		key := segment.SlotKey(firstChain, 2)
		purges := must(s.Catalog.MarkersOf(s.ctx, catalog.DutyPurge, "", 10))
		if len(purges) != 1 || !strings.Contains(purges[0].LastError, key) {
			s.Fatalf("the purges are %+v, want one that waits for %s", purges, key)
		}
		s.recovers()
		s.drain()
		if purges = must(s.Catalog.MarkersOf(s.ctx, catalog.DutyPurge, "", 10)); len(purges) > 0 || slices.Contains(s.keys(segment.SegPrefix), key) {
			s.Errorf("after the rebuild, the purges are %+v and the slots %v", purges, s.keys(segment.SegPrefix))
		}
	})
}

func TestRebuildNamesAnUnknownStreamThatWasDeleted(t *testing.T) {
	for name, c := range map[string]struct {
		remove func(s *site) error
		named  bool
	}{
		"by name": {named: true, remove: func(s *site) error {
			_, err := s.Catalog.DeleteStream(s.ctx, "unknown")
			return err
		}},
		"by prefix": {named: true, remove: func(s *site) error {
			_, err := s.ops().DeletePrefix(s.ctx, "unk", streamops.DeleteOptions{})
			return err
		}},
		"another prefix": {remove: func(s *site) error {
			_, err := s.ops().DeletePrefix(s.ctx, "other", streamops.DeleteOptions{})
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			onSite(t, func(s *site) {
				restore := s.loseUnknownStream()
				if err := c.remove(s); !errors.Is(err, catalog.ErrNotFound) {
					s.ok(err)
				}
				restore()
				notes := strings.Join(s.rebuild().Notes, "\n")
				if named := strings.Contains(notes, `delete those rows again: ["unknown"]`); named != c.named {
					s.Errorf("the notes are:\n%s", notes)
				}
			})
		})
	}
}
