package sim

import (
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// forgottenFence loses the registration of a fence and of the rows after it. The previous owner
// must register both again, although its own segments also continue the restored chain.
func forgottenFence(s *script) {
	s.crash(s.publish(s.spawn("w1")))
	taker := s.spawnWithoutWitness("w2")
	s.before(taker, "cat AbsorbSlot", func(*call) { s.backUp() })
	s.crash(s.publish(taker))
	s.restore(false)
	err := s.open(s.spawn("w1"))
	s.expect(err == nil, ruleRollback, "slots that can be registered again were not: %v", err)
}

// forgottenVoid loses the voiding of a fence. The next owner registers that fence, and then finds
// acknowledged rows that do not follow it.
func forgottenVoid(s *script) {
	s.crash(s.publish(s.spawn("w1")))
	taker := s.spawn("w2")
	s.dieBefore(taker, "cat AbsorbSlot", func() error { return s.open(taker) })
	owner := s.spawnWithoutWitness("w1")
	s.before(owner, "cat AbsorbSlot", func(*call) { s.backUp() })
	s.crash(s.publish(owner))
	s.restore(false)
	s.must(unlessStale(s.open(s.spawn("w3"))))
}

// restoreDuringVerdict makes published rows look unpublished while a writer decides which
// quarantined rows to keep for salvage.
func restoreDuringVerdict(s *script) {
	owner := s.publish(s.spawn("w1"))
	s.backUp()
	s.must(s.append(owner, localtier.AckShared))
	s.crash(owner)
	s.crash(s.publish(s.spawn("w2")))
	owner = s.spawn("w1")
	s.before(owner, "cat Terms", func(*call) { s.restore(true) })
	s.must(unlessStale(s.open(owner)))
}

// slotOnlyInReplica removes a chain's last slot from the catalog and the first bucket before a takeover.
func slotOnlyInReplica(s *script) {
	owner := s.publish(s.spawn("w1"))
	s.backUp()
	s.must(s.append(owner, localtier.AckShared))
	s.crash(owner)
	s.loseSlot(2, s.mem)
	s.restore(false)
	s.publish(s.spawn("w2"))
}

// forgottenTrim loses an unacknowledged trim and the compaction after it. The next compaction
// finds an object at its key that lacks the first rows.
func forgottenTrim(s *script) {
	s.crash(s.publish(s.spawn("w1")))
	s.backUp()
	operator := s.spawn("op1")
	s.dieBefore(operator, "cat UpdateState", func() error { return s.trim(operator, 2) })
	a := s.spawn("a1") // dies after its upload, before it records the trim
	s.dieBefore(a, "cat Marker teardown", func() error { return s.audit(a, catalog.DutySettle) })
	s.restore(false)
	err := s.audit(s.spawn("a2"), catalog.DutySettle)
	s.expect(err == nil, ruleRollback, "a lost compaction was not repeated: %v", err)
}

// sweepAfterRestore loses a compaction's commit and then its source. The output must survive a
// sweep, so that a rebuild finds every row.
func sweepAfterRestore(s *script) {
	owner := s.publish(s.spawn("w1"))
	s.must(s.append(owner, localtier.AckShared))
	s.crash(owner)
	s.backUp()
	s.must(s.audit(s.spawn("a1"), catalog.DutySettle))
	s.restore(false)
	s.loseSlot(1, s.buckets...)
	s.must(s.audit(s.spawn("a2"), catalog.DutySweep, catalog.DutyReapCheck, catalog.DutyOrphan))
	s.recovery.requested, s.recovery.started = true, true
}

// ownerThawsAfterRestore freezes an owner until the fence against it has been deleted, and
// restores a catalog in which it is still the owner. Its upload then succeeds before its next poll.
func ownerThawsAfterRestore(s *script) {
	owner := s.spawn("w1")
	fence := segment.SlotKey(scriptChain, 2)
	frozen, thawed := make(chan struct{}), make(chan struct{})
	s.before(owner, "store put "+fence, func(*call) {
		defer close(thawed)
		quiesce()
		close(frozen)
		s.backUp()
		for _, name := range []string{"w2", "w3"} {
			taker := s.spawn(name)
			s.must(s.open(taker))
			s.crash(taker)
		}
		s.must(s.audit(s.spawn("a1")))
		s.expect(!s.stands(fence), ruleScript, "%s was not deleted", fence)
		s.restore(true)
	})
	freeze := owner.intercept
	owner.intercept = func(c *call) {
		select {
		case <-thawed:
			return
		default:
		}
		select {
		case <-frozen:
			<-thawed
			owner.pause(owner.ctx, time.Minute)
		default:
			freeze(c)
		}
	}
	s.publish(owner)
	s.must(unlessStale(s.append(owner, localtier.AckShared)))
}

// oldProcessesOutliveRebuild leaves a writer and an auditor on a healthy catalog that a rebuild
// has replaced. That catalog would have the auditor delete the orphan that the rebuild chose.
func oldProcessesOutliveRebuild(s *script) {
	abandonOutput(s)
	owner := s.publish(s.spawn("w1"))
	s.loseSlot(1, s.buckets...)
	s.recovery.started = true
	s.must(s.spawn("op1").rebuild(nil))
	s.expect(s.append(owner, localtier.AckShared) != nil, ruleRebuild, "an old writer published rows after the rebuild")
	s.crash(owner)
	time.Sleep(72 * time.Hour)
	s.must(unlessStale(s.audit(s.spawn("a2"), catalog.DutyOrphan)))
	s.expect(s.open(s.spawn("w1")) != nil, ruleRebuild, "a writer started on the old catalog")
	if !s.check.broken() {
		s.adoptRebuilt()
	}
}

// restoreAfterDeletes restores a catalog that refers to slots that were compacted and deleted.
func restoreAfterDeletes(s *script) {
	owner := s.publish(s.spawn("w1"))
	s.must(s.append(owner, localtier.AckShared))
	s.crash(owner)
	s.backUp()
	s.must(s.audit(s.spawn("a1")))
	s.restore(true)
}

func restoreAfterTrim(s *script) {
	s.crash(s.publish(s.spawn("w1")))
	s.backUp()
	s.must(s.trim(s.spawn("op1"), 3))
	s.restore(true)
}

func dropAfterTrim(s *script) {
	s.crash(s.publish(s.spawn("w1")))
	s.must(s.trim(s.spawn("op1"), 3))
	s.dropCatalog()
}
