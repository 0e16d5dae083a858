package sim

import (
	"strings"
	"syscall"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// abandonOutput kills an auditor between a compaction's upload and its commit.
func abandonOutput(s *script) (commit func()) {
	s.crash(s.publish(s.spawn("w1")))
	a := s.spawn("a1")
	return s.dieBefore(a, "cat CommitRewrite", func() error { return s.audit(a, catalog.DutySettle) })
}

func orphanDeleted(s *script) {
	abandonOutput(s)
	s.must(s.audit(s.spawn("a2"), catalog.DutyOrphan))
}

func compactionAfterOrphanDeleted(s *script) {
	orphanDeleted(s)
	s.must(s.audit(s.spawn("a3"), catalog.DutySettle))
}

// appendAfterCompaction keeps a writer running while its slots are compacted and trimmed.
func appendAfterCompaction(s *script) {
	owner := s.publish(s.spawn("w1"))
	for range 3 {
		s.must(s.append(owner, localtier.AckShared))
	}
	s.must(s.audit(s.spawn("a1"), catalog.DutySettle))
	s.must(s.trim(s.spawn("op1"), 11))
	s.must(s.append(owner, localtier.AckShared))
}

func commitAfterOrphanDeleted(s *script) {
	commit := abandonOutput(s)
	s.must(s.audit(s.spawn("a2"), catalog.DutyOrphan))
	commit()
}

func commitAfterAnotherCompaction(s *script) {
	commit := abandonOutput(s)
	s.crash(s.publish(s.spawn("w1")))
	s.must(s.audit(s.spawn("a2"), catalog.DutySettle))
	commit()
}

func trimsOutOfOrder(s *script) {
	s.publish(s.spawn("w1"))
	s.must(s.trim(s.spawn("op1"), 3))
	s.must(s.trim(s.spawn("op2"), 2))
}

// trimDuringTeardown schedules a task again just before an auditor marks it done.
func trimDuringTeardown(s *script) {
	for _, name := range []string{"w1", "w2"} {
		s.crash(s.publish(s.spawn(name)))
		s.must(s.audit(s.spawn("a1"), catalog.DutySettle))
	}
	s.must(s.trim(s.spawn("op1"), 4))
	a := s.spawn("a2")
	s.before(a, "cat Resolve teardown", func(*call) { s.must(s.trim(s.spawn("op2"), 7)) })
	s.must(s.audit(a, catalog.DutyTeardown))
	s.expect(len(s.check.named) == 0, "I5", "all rows are deleted and no teardown is due, but refs to %v remain", sortedKeys(s.check.named))
}

// WithRearmedReapCheck returns a scripted run in which a dead object's check is scheduled again
// just before it is confirmed. Only about one random run in a thousand has that race.
func (c Config) WithRearmedReapCheck() Config {
	scripted(func(s *script) {
		s.crash(s.publish(s.spawn("w1")))
		s.must(s.audit(s.spawn("a1"), catalog.DutySettle))
		s.remove()
		s.must(s.audit(s.spawn("a2"), catalog.DutyTeardown))
		p, operator := s.spawn("a3"), s.spawn("op2")
		s.before(p, "cat Confirm reap-check", func(c *call) {
			_, key, _ := strings.Cut(c.key, " ")
			s.must(operator.catalog.Arm(operator.ctx, catalog.DutyReapCheck, key, segment.ClassStandard, 0))
		})
		s.must(s.audit(p, catalog.DutyReapCheck))
	})(&c)
	return c
}

// trimAheadOfFollower deletes the row after a follower's token, and compacts the rest of its slot.
func trimAheadOfFollower(s *script) {
	owner, follower := s.publish(s.spawn("w1")), s.spawn("f1")
	h, err := follower.server()
	if s.must(err); err != nil {
		return
	}
	f := &following{stream: scriptStream}
	follower.followed(h, f, 3, time.Second)
	s.must(s.append(owner, localtier.AckShared))
	s.crash(owner)
	s.must(s.trim(s.spawn("op1"), 5))
	s.must(s.audit(s.spawn("a1"), catalog.DutySettle))
	follower.followed(h, f, 3, time.Second)
}

func restartWithLocalRows(s *script) {
	owner := s.publish(s.spawn("w1"))
	s.must(s.append(owner, localtier.AckLocal))
	s.crash(owner)
	s.publish(s.spawn("w1"))
}

// localRowsOnly publishes slots that no client waits for.
func localRowsOnly(s *script) {
	owner := s.spawn("w1")
	s.must(s.open(owner))
	for range 5 {
		s.must(s.append(owner, localtier.AckLocal))
		time.Sleep(s.cfg.SegmentAge + time.Millisecond)
	}
}

// failedSync fails an append's fdatasync and then cuts the power.
func failedSync(s *script) {
	owner := s.publish(s.spawn("w1"))
	s.must(s.append(owner, localtier.AckLocal))
	owner.machine.inject(scriptChain, []powercut.Kind{powercut.KindSync}, 1, false, syscall.EIO)
	_ = s.append(owner, localtier.AckLocal) // if it succeeds, the rules require its rows
	s.crash(owner)
	s.publish(s.spawn("w1"))
}

func lossClaimedForOneCopy(s *script) {
	s.publish(s.spawn("w1"))
	operator := s.spawn("op1")
	s.must(operator.acceptLoss(operator.ctx, s.loseSlot(1, s.mem)))
}

func lossClaimedDuringOutage(s *script) {
	s.crash(s.publish(s.spawn("w1")))
	s.mu.Lock()
	s.buckets[1].away = time.Now().Add(time.Hour)
	s.mu.Unlock()
	operator := s.spawn("op1")
	err := operator.acceptLoss(operator.ctx, s.loseSlot(1, s.mem))
	s.expect(err != nil, ruleScript, "accept-loss did not notice the outage")
}

// delayedUpload kills the owner while its second slot is in flight.
func delayedUpload(s *script) (deliver func()) {
	owner := s.spawn("w1")
	defer s.crash(owner)
	return s.dieBefore(owner, "store put "+segment.SlotKey(scriptChain, 2), func() error {
		return s.append(s.publish(owner), localtier.AckShared)
	})
}

// slotRacesFence has the old owner's slot arrive just before the fence at the same position.
func slotRacesFence(s *script) {
	deliver, taker := delayedUpload(s), s.spawn("w2")
	s.before(taker, "store put "+segment.SegPrefix, func(*call) { deliver() })
	s.publish(taker)
}

// lateUploadOfDeletedSlot leaves a slot that only a listing can find.
func lateUploadOfDeletedSlot(s *script) {
	deliver := delayedUpload(s)
	s.crash(s.publish(s.spawn("w2")))
	s.must(s.audit(s.spawn("a1")))
	deliver()
}

// rowsInTwoClosedEpochs leaves a consumer with a backlog that spans two reshards.
func rowsInTwoClosedEpochs(s *script) {
	for _, shards := range []uint32{2, 1} {
		s.crash(s.publish(s.spawn("w1")))
		operator := s.spawn("op1")
		s.must(operator.reshard(operator.ctx, shards, true))
	}
}

// reshardDuringAnother requests a different shard count while a reshard is unfinished.
func reshardDuringAnother(s *script) {
	first, second := s.spawn("op1"), s.spawn("op2")
	s.dieBefore(first, "cat SetTopologyState", func() error { return first.reshard(first.ctx, 2, true) })
	s.expect(second.reshard(second.ctx, 3, true) != nil, ruleScript, "the second reshard was not refused")
}

// trimInsidePack deletes the first row of a compacted object and keeps the others.
func trimInsidePack(s *script) {
	s.crash(s.publish(s.spawn("w1")))
	s.must(s.audit(s.spawn("a1")))
	s.must(s.trim(s.spawn("op1"), 2))
}

// retentionWithIdleConsumer lets retention run while a consumer lags by several slots.
func retentionWithIdleConsumer(s *script) {
	owner := s.publish(s.spawn("w1"))
	for n := 0; n < 12 && !s.check.broken(); n++ {
		if n == 6 {
			_, err := owner.writer.Load().CreateConsumer(owner.ctx, 0, "c1", 12)
			s.must(err)
		}
		s.must(s.append(owner, localtier.AckShared))
	}
	s.retainOneRow()
	time.Sleep(time.Minute)
}
