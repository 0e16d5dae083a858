package rebuild_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/strandline/strandline/segment"
)

// replaceSlot puts another successor of the same slot at a position, and returns the bytes that were there.
func (s *site) replaceSlot(id segment.ID, text string) []byte {
	original := s.get(segment.SlotKey(firstChain, id))
	prev := must(s.Catalog.Slots(s.ctx, firstChain, id-1, 1))[0]
	s.putSlot(id, prev.Term, &segment.Slot{UUID: prev.UUID, Next: prev.Next}, text)
	return original
}

func TestReplacedSlotLosesOnlyItsOwnRows(t *testing.T) {
	earlierSlots := map[string]func(*site){
		"exist":   func(*site) {},
		"deleted": func(s *site) { s.drain() },
		"trimmed": func(s *site) { s.trim("early", 1); s.drain() },
	}
	for name, prepare := range earlierSlots {
		for text, missing := range map[string][]string{"": {"b:3-3"}, "late": {"a:3-3", "b:3-3"}} {
			t.Run(fmt.Sprintf("%s/%q", name, text), func(t *testing.T) {
				onSite(t, func(s *site) {
					s.slot("early")
					s.slot("early")
					prepare(s)
					s.slot("b")
					s.slot("later")
					s.stop()
					key, original := segment.SlotKey(firstChain, 3), s.replaceSlot(3, text)
					for range 2 {
						report := s.rebuild()
						s.expectMissing(report, missing...)
						if !strings.Contains(fmt.Sprint(report.Damaged), key) {
							s.Errorf("damaged objects are %v, want %s", report.Damaged, key)
						}
						s.expectLost("b")
						s.checkStream("early")
						s.checkStream("later")
					}
					s.drain()
					s.put(key, original)
					s.recovers()
					s.converges()
				})
			})
		}
	}
}

func TestReplacedFenceLosesNoRow(t *testing.T) {
	for _, text := range []string{"", "late"} {
		onSite(t, func(s *site) {
			first := s.putSlot(1, 1, &segment.Slot{Next: 1}, "one")
			s.putSlot(3, 3, s.putSlot(2, 3, first, ""), "two")
			s.putSlot(2, 2, first, text)
			s.want["a"] = []row{{segment.Pos{Epoch: 1, Seq: 1}, "one"}, {segment.Pos{Epoch: 1, Seq: 2}, "two"}}
			if text == "" {
				s.recovers()
				return
			}
			s.expectMissing(s.rebuild(), "a:2-2") // the late upload's row, which is kept
			s.checkStream("a")
		})
	}
}

func TestVoidFencesAfterADeletedSlotReplaceNothing(t *testing.T) {
	onSite(t, func(s *site) {
		s.slot("a")
		s.stop()
		s.drain()
		end := must(s.Catalog.Chain(s.ctx, firstChain))
		deleted := &segment.Slot{UUID: end.LastUUID, Next: end.NextSeq}
		s.putSlot(3, 3, s.putSlot(2, 2, deleted, ""), "")
		s.putSlot(4, 4, deleted, "two")
		s.want["a"] = append(s.want["a"], row{segment.Pos{Epoch: 1, Seq: 2}, "two"})
		if report := s.recovers(); len(report.Damaged) > 0 {
			s.Errorf("damaged objects are %v, want none", report.Damaged)
		}
	})
}
