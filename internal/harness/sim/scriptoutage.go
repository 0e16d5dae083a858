package sim

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

const (
	// scriptOutage outlasts any script.
	scriptOutage = 24 * time.Hour
	// maxLostRaces is how often a new owner may lose the race for its fence.
	maxLostRaces = 3
)

// disconnect cuts a process off from the catalog, or from one of its operations.
func (s *script) disconnect(p *process, verb string) *process {
	s.cutOff(outage{length: scriptOutage, role: p.name, verb: verb})
	return p
}

func (s *script) reconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cutOffs = nil
}

func (s *script) tryShared(p *process) error {
	return s.try(p, localtier.AppendOptions{Ack: localtier.AckShared}, s.model.attempt(p, scriptStream, 3, 40))
}

// store has a disconnected owner acknowledge some slots.
func (s *script) store(p *process, slots int) *process {
	absorbed := s.chainRow().AbsorbedEnd
	for range slots {
		err := s.tryShared(p)
		s.expect(err == nil, ruleProgress, "%s cannot append without the catalog: %v", p.name, err)
	}
	s.expect(s.chainRow().AbsorbedEnd == absorbed, ruleScript, "the catalog has absorbed a slot")
	return p
}

// disconnectedOwner returns w1 with one absorbed slot.
func (s *script) disconnectedOwner() *process { return s.disconnect(s.publish(s.spawn("w1")), "") }

// appendBriefly times out after a second. The rules check an acknowledgement.
func (s *script) appendBriefly(p *process) {
	ctx, cancel := context.WithTimeout(p.ctx, time.Second)
	defer cancel()
	recs := s.model.attempt(p, scriptStream, 1, 40)
	res, err := p.writer.Load().Append(ctx, scriptStream, []segment.Row{{Payload: []byte(recs[0].payload)}}, localtier.AckShared)
	if quiesce(); err == nil {
		s.check.acknowledged(p, recs, res, localtier.AckShared)
	}
}

// deleteSlot compacts the absorbed slots, and deletes them through a position.
func (s *script) deleteSlot(id segment.ID) {
	for range 2 {
		s.must(s.audit(s.spawn("a1"), catalog.DutySettle, catalog.DutyReapCheck, catalog.DutyTrimCheck))
	}
	s.expect(!s.stands(segment.SlotKey(scriptChain, id)), ruleScript, "slot %d was not deleted", id)
}

// absorbOne registers the next slot, as a catch-up does.
func (s *script) absorbOne() {
	p := s.spawn("a9")
	bucket := absorb.Bucket{Set: p.classes[string(segment.ClassStandard)], Class: segment.ClassStandard}
	_, _, err := absorb.AtMost(p.ctx, p.catalog, bucket, scriptChain, absorb.Caller{}, 1)
	s.must(err)
}

// ownerAtDeletedFence lets a replaced owner append after its successor's fence and first slot were deleted.
// The clients of its first appends have left, and get no response.
func ownerAtDeletedFence(unanswered int) func(*script) {
	return func(s *script) {
		owner := s.disconnectedOwner()
		s.publish(s.spawn("w2"))
		s.deleteSlot(3)
		for range unanswered {
			ctx, cancel := context.WithTimeout(owner.ctx, time.Second)
			row := segment.Row{Payload: []byte(s.model.attempt(owner, scriptStream, 1, 40)[0].payload)}
			_, _ = owner.writer.Load().Append(ctx, scriptStream, []segment.Row{row}, localtier.AckShared) // nobody gets the result
			cancel()
		}
		_ = s.tryShared(owner) // if it succeeds, the rules require its rows
	}
}

// lateHead delivers a dead auditor's head after a newer one.
func lateHead(s *script) {
	owner, auditor := s.publish(s.spawn("w1")), s.spawn("a2")
	deliver := s.dieBefore(auditor, "store put "+segment.HeadKey(scriptChain), func() error { return s.audit(auditor) })
	s.must(s.append(owner, localtier.AckShared))
	s.deleteSlot(2)
	deliver()
}

// ownerMeetsShorterCopy has a replaced owner upload a segment whose mirrored part its successor has published.
func ownerMeetsShorterCopy(s *script) {
	owner := s.disconnect(s.mirroringOwner(), "")
	s.takeOver("w2")
	_ = s.tryShared(owner) // if it succeeds, the rules require its rows
}

func takeoverOfStoredSlots(s *script) {
	owner := s.store(s.disconnectedOwner(), 3)
	s.takeOver("w2")
	s.expect(s.tryShared(owner) != nil, "I8", "the old owner acknowledged rows after the fence")
}

// ownerRacesFence has the disconnected owner append just before each attempt to place the fence.
func ownerRacesFence(s *script) {
	owner, taker, attempts := s.disconnectedOwner(), s.spawn("w2"), 0
	taker.intercept = func(c *call) {
		if c.what != "store put" || c.bucket != s.mem || !strings.HasPrefix(c.key, segment.SegPrefix) {
			return
		}
		if attempts++; attempts <= 2*maxLostRaces {
			s.appendBriefly(owner)
		}
	}
	s.must(s.open(taker))
	s.expect(attempts > 1, ruleScript, "the owner won no race")
	s.expect(attempts-1 <= maxLostRaces, ruleProgress, "the new owner lost %d races for its fence", attempts-1)
}

// cloneBesideStoringOwner resumes a copy of the disk while the original, which has lost the catalog, appends.
func cloneBesideStoringOwner(s *script) {
	owner := s.disconnectedOwner()
	s.machines["w2"].disk = s.copyDisk(owner.machine, "w2")
	clone := s.spawn("w2")
	if s.must(s.open(clone)); s.check.broken() {
		return
	}
	_ = s.tryShared(owner) // if it succeeds, the read must have its rows
	s.expectOwnerReadsAll(clone)
}

func (s *script) sessionOf(owner *process) *broker.Session {
	st, err := owner.newStack(broker.RoleWriter, owner.ctx.Done())
	if err != nil {
		panic(err) // its configuration is constant
	}
	st.Broker.Serve(s.cfg.Hooks.writer(owner.writer.Load()), node.Newest(s.epochs()))
	return st.Broker.As(broker.Caller{})
}

func (s *script) expectOwnerReadsAll(owner *process) {
	want, rows := len(s.check.acknowledgedIn(scriptStream)), 0
	_, read := s.sessionOf(owner).Read(owner.ctx, scriptStream, broker.Range{})
	for _, err := range read {
		s.must(err)
		rows++
	}
	s.expect(rows >= want, ruleRead, "%s returned %d of %d acknowledged rows", owner.name, rows, want)
}

// laggingOwner returns w1 with stored slots. It can use the catalog for everything but their absorb.
func (s *script) laggingOwner(slots int) *process {
	return s.store(s.disconnect(s.publish(s.spawn("w1")), "AbsorbSlot"), slots)
}

func ownerReadsStoredRows(s *script) { s.expectOwnerReadsAll(s.laggingOwner(2)) }

// finiteReader is a server without shards.
type finiteReader struct {
	*process
	handler http.Handler
}

func (s *script) finiteReader() finiteReader {
	p := s.spawn("r1")
	h, err := p.server()
	if err != nil {
		panic(err) // its configuration is constant
	}
	return finiteReader{p, h}
}

func (r finiteReader) read() bool { return r.readToEnd(r.handler, scriptStream, time.Hour) }

// within runs do once, before the reader's first call from a function.
func (s *script) within(r finiteReader, function string, do func()) {
	done := false
	r.intercept = func(*call) {
		if !done && calledFrom(function) {
			done = true
			do()
		}
	}
}

// expectReadAfterCatchUp ends the outage.
func (s *script) expectReadAfterCatchUp(r finiteReader) {
	s.reconnect()
	s.expect(r.read(), ruleProgress, "a read fails although the owner can catch up")
}

// readsAroundOutage reads before and after the owner stores a slot.
func readsAroundOutage(s *script) {
	owner, r := s.disconnectedOwner(), s.finiteReader()
	s.expect(r.read(), ruleProgress, "a read fails although no slot is stored")
	s.store(owner, 1)
	r.read()
	s.expectReadAfterCatchUp(r)
}

// readDuringCatchUp absorbs the first of two stored slots while a read waits.
func readDuringCatchUp(s *script) {
	s.store(s.disconnectedOwner(), 2)
	r := s.finiteReader()
	s.within(r, ".awaitAbsorb", s.absorbOne)
	r.read()
	s.expectReadAfterCatchUp(r)
}

// slotDeletedBeforeProbe absorbs and deletes the first of two stored slots after a read has got the chain's row.
func slotDeletedBeforeProbe(s *script) {
	s.store(s.disconnectedOwner(), 2)
	r := s.finiteReader()
	s.within(r, ".mayHaveLocalRows", func() {
		s.absorbOne()
		s.deleteSlot(2)
	})
	r.read()
	s.expectReadAfterCatchUp(r)
}

func (s *script) expectAllDeleted() {
	acknowledged := s.check.acknowledgedIn(scriptStream)
	s.check.update(func() {
		last, live := acknowledged[len(acknowledged)-1], s.check.live[scriptStream]
		s.expect(last.seq < live.Seq, ruleDelete, "a delete succeeded, and the acknowledged seq %d is live", last.seq)
	})
}

func deleteDuringCatchUp(s *script) {
	owner := s.laggingOwner(2)
	wait := inBackground(func() error {
		_, err := s.sessionOf(owner).Delete(owner.ctx, scriptStream, broker.DeleteOptions{})
		return err
	})
	s.reconnect()
	s.must(wait())
	s.expectAllDeleted()
}

// stopWithStoredSlots ends the owner gracefully, but without its absorbs, and waits for the end of its lease.
func (s *script) stopWithStoredSlots() {
	owner := s.laggingOwner(2)
	ctx, cancel := context.WithTimeout(owner.ctx, 20*time.Second)
	defer cancel()
	s.expect(owner.writer.Swap(nil).Close(ctx) != nil, ruleScript, "the owner stopped cleanly with stored slots")
	expire(s)
}

func readAfterUncleanStop(s *script) {
	s.stopWithStoredSlots()
	s.finiteReader().read()
}

// deleteAfterUncleanStop has no marks and no mirrored rows to stop it.
func deleteAfterUncleanStop(s *script) {
	s.stopWithStoredSlots()
	if err := s.purgeAsCommand(false, false); err != nil {
		s.expect(errors.Is(err, broker.ErrUnpublished), ruleScript, "the unforced delete returned %v", err)
		s.removeAsCommand(false)
	}
	s.expectAllDeleted()
}

// deleteOfReplacedOwner commits after a successor has stored slots.
func deleteOfReplacedOwner(s *script) {
	owner := s.publish(s.spawn("w1"))
	s.before(owner, "cat DeleteStream", func(*call) { s.store(s.disconnect(s.publish(s.spawn("w2")), ""), 1) })
	_, err := s.sessionOf(owner).Delete(owner.ctx, scriptStream, broker.DeleteOptions{})
	s.check.update(func() {
		s.expect(s.check.live[scriptStream] == segment.Pos{}, ruleDelete, "a replaced owner deleted some of its successor's rows, and returned %v", err)
	})
}

func scanWithStoredSlots(s *script) {
	s.store(s.disconnectedOwner(), 3)
	p := s.spawn("r1")
	monitor := witness.NewMonitor(p.catalog, p.classes)
	s.must(monitor.Scan(p.ctx, time.Now()))
	s.expect(monitor.Err() == nil, ruleRollback, "the catalog has lost nothing, and a reader reports: %v", monitor.Err())
}

// promotionWithStoredSlots lets the owner compare its receipts with the new primary.
func promotionWithStoredSlots(s *script) {
	owner := s.laggingOwner(2)
	s.promoteStandby()
	time.Sleep(10 * time.Second)
	s.reconnect()
	s.must(owner.writer.Load().Flush(owner.ctx))
}
