package sim

import (
	"fmt"
	"testing"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

const contestedSlot = 2

var putContestedSlot = "store put " + segment.SlotKey(scriptChain, contestedSlot)

// delayFence has a takeover send its fence, and the former owner publish rows in that slot first.
func delayFence(s *script) (owner *process, deliver func()) {
	owner = s.publish(s.spawn("w1"))
	deliverRows := s.dieBefore(owner, putContestedSlot, func() error { return s.append(owner, localtier.AckShared) })
	rival := s.spawn("w2")
	deliver = s.dieBefore(rival, putContestedSlot, func() error { return s.open(rival) })
	deliverRows()
	return s.publish(s.spawn("w3")), deliver
}

// delayRows has an owner send rows, and a takeover put its fence in that slot first.
func delayRows(s *script) (owner *process, deliver func()) {
	former := s.publish(s.spawn("w1"))
	deliver = s.dieBefore(former, putContestedSlot, func() error { return s.append(former, localtier.AckShared) })
	return s.publish(s.spawn("w2")), deliver
}

// Once every bucket has lost a slot, nothing refuses another writer's late upload to its key.
func TestLostSlotIsReplacedByLateUpload(t *testing.T) {
	for name, delay := range map[string]func(*script) (*process, func()){"fence": delayFence, "rows": delayRows} {
		for _, rebuild := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/rebuild=%t", name, rebuild), func(t *testing.T) {
				playScript(t, func(s *script) {
					owner, deliver := delay(s)
					key := s.loseSlot(contestedSlot, s.buckets...)
					s.check.lost[key] = s.check.objects[key]
					deliver()
					s.expect(s.isReplaced(key), ruleScript, "%s was not replaced", key)
					s.must(s.append(owner, localtier.AckShared))
					s.crash(owner)
					if rebuild {
						s.dropAndRebuild()
					}
				})
			})
		}
	}
}
