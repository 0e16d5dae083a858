package sim

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"time"

	"github.com/strandline/strandline/internal/absorb"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// mirrorScript tunes a run to follow a script with mirroring enabled. Segments are sealed only
// when the script waits for that.
func mirrorScript(actions func(*script)) func(*Config) {
	return func(cfg *Config) {
		scripted(actions)(cfg)
		cfg.mirror, cfg.SegmentAge, cfg.Lease = true, 5*time.Minute, time.Hour
	}
}

// mirror appends rows that only the mirror and the owner's disk have.
func (s *script) mirror(p *process) *process {
	absorbed := s.chainRow().NextSeq
	s.must(s.append(p, localtier.AckMirrored))
	s.expect(s.chainRow().NextSeq == absorbed, ruleScript, "the append fell back to the bucket")
	return p
}

// mirroringOwner returns w1 with three published rows and three mirrored ones.
func (s *script) mirroringOwner() *process { return s.mirror(s.publish(s.spawn("w1"))) }

func (s *script) loseDisk(p *process) {
	s.crash(p)
	p.machine.disk = powercut.New()
	p.machine.disk.Quiet()
	p.machine.life++
}

// takeOver has another machine continue the chain.
func (s *script) takeOver(name string) *process {
	p := s.spawn(name)
	err := s.open(p)
	if s.expect(err == nil, ruleMirror, "%s cannot take over: %v", name, err); err == nil {
		s.must(s.append(p, localtier.AckMirrored))
	}
	return p
}

func (s *script) bucketAway(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mem.away = time.Now().Add(d)
}

// inBackground starts an action and lets it run for a second. The result waits for its end.
func inBackground(action func() error) (wait func() error) {
	done := make(chan error, 1)
	go func() { done <- action() }()
	time.Sleep(time.Second)
	return func() error { return <-done }
}

// try appends rows, and waits for at most a minute.
func (s *script) try(p *process, o localtier.AppendOptions, recs []*record) error {
	if s.check.broken() {
		return nil
	}
	defer quiesce()
	rows := make([]segment.Row, len(recs))
	for i, r := range recs {
		rows[i].Payload = []byte(r.payload)
	}
	ctx, cancel := context.WithTimeout(p.ctx, time.Minute)
	defer cancel()
	res, err := s.cfg.Hooks.writer(p.writer.Load()).AppendWith(ctx, scriptStream, rows, o)
	if err == nil {
		s.check.acknowledged(p, recs, res, o.Ack)
	}
	return err
}

func (s *script) tryMirrored(p *process) error {
	return s.try(p, localtier.AppendOptions{Ack: localtier.AckMirrored}, s.model.attempt(p, scriptStream, 3, 40))
}

func diskLost(s *script) {
	s.loseDisk(s.mirroringOwner())
	s.takeOver("w2")
}

// frozenOwnerWakes has the old owner append between the taker's replay and its fence.
func frozenOwnerWakes(s *script) {
	owner, taker := s.mirroringOwner(), s.spawn("w2")
	s.before(taker, "store put "+segment.SlotKey(scriptChain, 2), func(*call) { _ = s.tryMirrored(owner) }) // if it succeeds, the rules require its rows
	err := s.open(taker)
	s.expect(err == nil, ruleMirror, "w2 cannot take over: %v", err)
	s.loseDisk(owner)
}

// lateFenceAfterTakeBack delivers a dead taker's fence once the owner is back and has appended.
func lateFenceAfterTakeBack(s *script) {
	owner := s.publish(s.spawn("w1"))
	s.crash(owner)
	taker := s.spawn("w2")
	deliver := s.dieBefore(taker, "store put "+segment.SegPrefix, func() error { return s.open(taker) })
	owner = s.spawn("w1")
	s.must(s.open(owner))
	s.must(s.append(owner, localtier.AckMirrored))
	s.loseDisk(owner)
	deliver()
	s.takeOver("w3")
}

// cloneDuringUpload restarts a copy of the disk while the original's longer segment is in flight.
func cloneDuringUpload(s *script) {
	owner := s.publish(s.spawn("w1"))
	clone := s.copyDisk(owner.machine, owner.name)
	deliver := s.dieBefore(owner, "store put "+segment.SlotKey(scriptChain, 2), func() error { return s.append(owner, localtier.AckShared) })
	s.crash(owner)
	owner.machine.disk = clone
	owner = s.spawn("w1")
	s.must(s.open(owner))
	s.must(s.append(owner, localtier.AckMirrored))
	s.loseDisk(owner)
	deliver()
	s.takeOver("w2")
}

// lateReplayAfterTakeBack lets a dead taker's replay, which lacks the owner's last rows, take the
// slot while the owner is back and about to publish the whole segment.
func lateReplayAfterTakeBack(s *script) {
	owner := s.mirroringOwner()
	s.must(s.append(owner, localtier.AckLocal))
	s.crash(owner)
	taker := s.spawn("w2")
	deliver := s.dieBefore(taker, "store put "+segment.SegPrefix, func() error { return s.open(taker) })
	owner = s.spawn("w1")
	s.before(owner, "store put "+segment.SegPrefix, func(*call) {
		deliver()
		s.must(s.absorbNext())
	})
	s.must(s.open(owner))
	err := s.tryMirrored(owner)
	s.expect(errors.Is(err, localtier.ErrFenced), ruleMirror, "a shorter copy of the owner's segment was published, and its append returned %v", err)
	s.crash(owner)
}

// absorbNext registers the slot at the end of the chain, as an auditor does after a lease has expired.
func (s *script) absorbNext() error {
	p := s.spawn("a9")
	bucket := absorb.Bucket{Set: p.classes[string(segment.ClassStandard)], Class: segment.ClassStandard}
	_, err := absorb.All(p.ctx, p.catalog, bucket, scriptChain, absorb.Caller{})
	return err
}

func oldSnapshotRestarts(s *script) {
	owner := s.mirroringOwner()
	snapshot := s.copyDisk(owner.machine, owner.name)
	s.crash(s.mirror(owner))
	owner.machine.disk = snapshot
	owner = s.spawn("w1")
	s.must(s.open(owner))
	err := s.tryMirrored(owner)
	s.expect(err == nil, ruleMirror, "the restarted snapshot cannot append: %v", err)
}

// diskFills has a failed write give its seqs to the next rows.
func diskFills(s *script) {
	owner := s.mirroringOwner()
	owner.machine.inject(scriptChain, []powercut.Kind{powercut.KindWrite}, 1, false, syscall.ENOSPC)
	s.expect(s.tryMirrored(owner) != nil, ruleScript, "the write did not fail")
	time.Sleep(2 * time.Second)
	s.loseDisk(s.mirror(owner))
	s.takeOver("w2")
}

func interleavedLocalRows(s *script) {
	owner := s.mirroringOwner()
	s.must(s.append(owner, localtier.AckLocal))
	s.loseDisk(s.mirror(owner))
	s.takeOver("w2")
}

// twoMirroredSegments seals a segment that ends with local rows while the bucket is unreachable.
func (s *script) twoMirroredSegments() *process {
	owner := s.mirroringOwner()
	s.must(s.append(owner, localtier.AckLocal))
	s.bucketAway(time.Hour)
	time.Sleep(s.cfg.SegmentAge + time.Second)
	return s.mirror(owner)
}

func rotationDuringOutage(s *script) {
	s.loseDisk(s.twoMirroredSegments())
	s.bucketAway(0)
	s.takeOver("w2")
}

func crashBetweenReplayedSegments(s *script) {
	s.loseDisk(s.twoMirroredSegments())
	s.bucketAway(0)
	taker := s.spawn("w2")
	s.dieBefore(taker, "store put "+segment.SlotKey(scriptChain, 3), func() error { return s.open(taker) })
	s.takeOver("w3")
}

// loseResponse makes the next commit fail for its sender, whether or not it is applied.
func (s *script) loseResponse(p *process, apply bool) (late *call) {
	s.before(p, "cat AppendMirror", func(c *call) {
		late = c
		if apply {
			s.perform(c, fate{})
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.catalogAway = time.Now().Add(500 * time.Millisecond)
	})
	ctx, cancel := context.WithTimeout(p.ctx, 10*time.Millisecond)
	defer cancel()
	payload := s.model.attempt(p, scriptStream, 1, 40)[0].payload
	_, err := p.writer.Load().Append(ctx, scriptStream, []segment.Row{{Payload: []byte(payload)}}, localtier.AckMirrored)
	s.expect(err != nil, ruleScript, "the append did not wait for the catalog")
	return late
}

func longerResend(s *script) {
	owner := s.mirroringOwner()
	s.bucketAway(time.Hour)
	s.loseResponse(owner, true)
	s.loseDisk(s.mirror(owner))
	s.bucketAway(0)
	s.takeOver("w2")
}

func commitAfterAbsorb(s *script) {
	owner := s.mirroringOwner()
	late := s.loseResponse(owner, false)
	s.must(s.append(owner, localtier.AckShared))
	s.must(owner.writer.Load().Flush(owner.ctx)) // the append may have needed only a stored slot
	if !s.check.broken() {
		s.perform(late, fate{})
	}
}

// longerSlotWins delivers the old owner's whole segment just before the replay of its first rows.
func longerSlotWins(s *script) {
	owner := s.mirroringOwner()
	deliver := s.dieBefore(owner, "store put "+segment.SlotKey(scriptChain, 2), func() error { return s.append(owner, localtier.AckShared) })
	s.loseDisk(owner)
	taker := s.spawn("w2")
	s.before(taker, "store put "+segment.SegPrefix, func(*call) { deliver() })
	s.publish(taker)
}

func corruptSlotVoided(s *script) {
	s.loseDisk(s.mirroringOwner())
	key := segment.SlotKey(scriptChain, 2)
	_, err := s.mem.Put(context.Background(), key, strings.NewReader("not a slot"), 10, objstore.PutOptions{})
	s.must(err)
	s.takeOver("w2")
	_, err = s.cat.AcceptLoss(context.Background(), key, "")
	s.must(err)
}

func localAppendRetriedAsMirrored(s *script) {
	owner := s.publish(s.spawn("w1"))
	recs, producer := s.model.attempt(owner, scriptStream, 3, 40), localtier.Producer{ID: "p", Sequence: 1}
	for _, ack := range []localtier.Ack{localtier.AckLocal, localtier.AckMirrored} {
		s.must(s.try(owner, localtier.AppendOptions{Ack: ack, Producer: producer}, recs))
	}
	s.loseDisk(owner)
	s.must(s.try(s.takeOver("w2"), localtier.AppendOptions{Ack: localtier.AckMirrored, Producer: producer}, recs))
}

// manyStreamsThenDiskLost repeats a request for many streams at the next owner, with further streams.
func manyStreamsThenDiskLost(s *script) {
	var attempts [][]*record
	send := func(p *process, more []string) {
		if s.check.broken() {
			return
		}
		defer quiesce()
		for _, stream := range more {
			attempts = append(attempts, s.model.attempt(p, stream, 1, 40))
		}
		var appends []localtier.StreamAppend
		for _, recs := range attempts {
			r := recs[0]
			o := localtier.AppendOptions{Ack: localtier.AckMirrored, Producer: localtier.Producer{ID: r.stream, Sequence: 1}}
			appends = append(appends, localtier.StreamAppend{Stream: r.stream, Rows: []segment.Row{{Payload: []byte(r.payload)}}, Options: o})
		}
		p.writer.Load().AppendMany(p.ctx, appends)
		for i, a := range appends {
			s.must(a.Err)
			if a.Err == nil {
				s.check.acknowledged(p, attempts[i], a.Result, localtier.AckMirrored)
			}
		}
	}
	owner := s.publish(s.spawn("w1"))
	send(owner, streamNames[:3])
	s.loseDisk(owner)
	send(s.takeOver("w2"), streamNames[3:])
}

// conditionFailsThenDiskLost uses the position from a failed condition at the next owner.
func conditionFailsThenDiskLost(s *script) {
	owner := s.publish(s.spawn("w1"))
	s.must(s.append(owner, localtier.AckLocal))
	var mismatch *localtier.ConditionError
	err := s.try(owner, localtier.AppendOptions{Ack: localtier.AckMirrored, IfLast: "none"}, s.model.attempt(owner, scriptStream, 1, 40))
	if s.expect(errors.As(err, &mismatch), ruleScript, "got %v, want a failed condition", err); s.check.broken() {
		return
	}
	s.loseDisk(owner)
	taker := s.spawn("w2")
	s.must(s.open(taker))
	err = s.try(taker, localtier.AppendOptions{Ack: localtier.AckMirrored, IfLast: mismatch.Current}, s.model.attempt(taker, scriptStream, 1, 40))
	s.expect(err == nil, ruleMirror, "the reported position did not survive: %v", err)
}

func reshardWithDeadOwner(s *script) {
	s.loseDisk(s.mirroringOwner())
	time.Sleep(s.cfg.Lease)
	operator := s.spawn("op1")
	s.must(operator.reshard(operator.ctx, 2, true))
}

// deleteWithDeadOwner needs a takeover, which publishes the mirrored rows before they are deleted.
func deleteWithDeadOwner(s *script) {
	s.loseDisk(s.mirroringOwner())
	time.Sleep(s.cfg.Lease)
	err := s.purgeAsCommand(false, false)
	s.expect(errors.Is(err, broker.ErrUnpublished), ruleDelete, "the unforced delete returned %v", err)
	s.removeAsCommand(false)
	live := s.check.live[scriptStream]
	s.expect(live.Seq > 6, ruleDelete, "a delete succeeded, and the stream is live from %s", live)
	s.publish(s.spawn("w2"))
}

// rollbackLosesPieces requires the owner to send the lost pieces again before it acknowledges more.
func rollbackLosesPieces(s *script) {
	owner := s.mirroringOwner()
	s.backUp()
	s.mirror(owner)
	s.restore(false)
	s.loseDisk(s.mirror(owner))
	s.takeOver("w2")
}

func rollbackLosesReplay(s *script) { s.rollBackTakeover(s.mirroringOwner()) }

func rollbackLosesFence(s *script) { s.rollBackTakeover(s.publish(s.spawn("w1"))) }

// rollBackTakeover reopens the old owner's gate after a taker has uploaded its first slot.
func (s *script) rollBackTakeover(owner *process) {
	taker := s.spawn("w2")
	s.backUp()
	s.dieBefore(taker, "cat AbsorbSlot", func() error { return s.open(taker) })
	s.rollBack()
	s.expect(s.tryMirrored(owner) != nil, ruleMirror, "the old owner mirrored rows after the taker's slot was uploaded")
	s.loseDisk(owner)
}

// rebuildWithLiveWriter has the owner append while the rebuild closes its chain.
func rebuildWithLiveWriter(s *script) {
	owner, operator := s.mirroringOwner(), s.spawn("op1")
	s.recovery.started = true
	s.before(operator, "store put "+segment.SegPrefix, func(*call) { _ = s.tryMirrored(owner) }) // if it succeeds, the rules require its rows
	s.must(operator.rebuild(nil))
	if s.loseDisk(owner); !s.check.broken() {
		s.adoptRebuilt()
	}
}

// longBucketOutage fills the mirror. Appends then wait for the bucket.
func longBucketOutage(s *script) {
	s.cfg.mirrorMax = 2 << 10
	owner := s.mirroringOwner()
	s.bucketAway(time.Hour)
	acknowledged := 0
	for acknowledged < 20 && s.tryMirrored(owner) == nil {
		acknowledged++
	}
	s.expect(acknowledged > 2 && acknowledged < 20, ruleMirror, "%d appends were acknowledged during the outage, want a few", acknowledged)
	s.loseDisk(owner)
	s.bucketAway(0)
	s.takeOver("w2")
}

// retireKeys runs an auditor until every unused key is deleted.
func (s *script) retireKeys() {
	time.Sleep(mirrortable.KeyLife)
	s.must(s.audit(s.spawn("a1")))
}

func ownerWakesAfterItsKeyIsRetired(s *script) {
	owner := s.mirroringOwner()
	s.retireKeys()
	s.loseDisk(s.mirror(owner))
	s.takeOver("w2")
}

func auditWithDeadOwner(s *script) {
	s.loseDisk(s.mirroringOwner())
	s.retireKeys()
	s.takeOver("w2")
}

// absorbDuringRead publishes the mirrored rows between a read's plan and its pieces.
func absorbDuringRead(s *script) {
	owner, reader := s.mirroringOwner(), s.spawn("r1")
	s.before(reader, "cat ReadMirror", func(*call) { s.must(owner.writer.Load().Flush(owner.ctx)) })
	r, err := reader.newReader(3)
	if s.must(err); err == nil {
		s.must(reader.readThrough(r, scriptStream))
	}
}

// followerCrossesAbsorb follows a stream while its mirrored rows are published.
func followerCrossesAbsorb(s *script) {
	owner, follower := s.mirroringOwner(), s.spawn("f1")
	h, err := follower.server()
	if s.must(err); err != nil {
		return
	}
	f := &following{stream: scriptStream}
	wait := inBackground(func() error { follower.followed(h, f, 100, time.Minute); return nil })
	for range 2 {
		s.mirror(owner)
		time.Sleep(5 * time.Second)
		s.must(s.append(owner, localtier.AckShared))
		time.Sleep(5 * time.Second)
	}
	s.loseDisk(s.mirror(owner))
	s.must(wait())
	t := s.model.stream(scriptStream)
	s.check.behind(follower, f, t.find(f.next), len(t.at))
}
