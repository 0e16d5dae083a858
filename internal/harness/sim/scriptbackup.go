package sim

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/recovery/backup"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// roundStep is a method of the round in internal/recovery/snapshot.
type roundStep string

const (
	stepIdentity   roundStep = "readIdentity"
	stepData       roundStep = "listData"
	stepSlots      roundStep = "listSlots"
	stepHeads      roundStep = "readHeads"
	stepRecords    roundStep = "listRecords"
	stepSlotsAgain roundStep = "listSlotsAgain"
	stepUnchanged  roundStep = "checkUnchanged"
	stepDataAgain  roundStep = "dropDeletedData"
	stepTimeLimit  roundStep = "checkSettings"
)

func inRoundStep(step roundStep) bool { return calledFrom("snapshot.(*round)." + string(step)) }

// backupScript is a script whose rounds are interrupted by other work, always before the same step.
type backupScript struct {
	*script
	step    roundStep
	ctx     context.Context
	runner  *backup.Runner
	reader  *bucketReader // replaces runner, if it is set
	pending func()        // the work for the current round
}

// interrupted tunes a run to follow such a script, and then to restore its snapshots.
func interrupted(step roundStep, actions func(*backupScript)) func(*Config) {
	return func(cfg *Config) {
		scripted(func(s *script) {
			p := s.spawn("b1")
			b := &backupScript{script: s, step: step, ctx: p.ctx}
			b.runner = b.newRunner(p, b.interrupt)
			if s.cfg.backups.reads {
				b.playAsReader(p, actions)
				return
			}
			actions(b)
			if !s.check.broken() {
				s.restoreSnapshots()
			}
		})(cfg)
		// These graces leave a round time for several passes of an auditor.
		cfg.ReadGrace, cfg.OrphanGrace, cfg.forgets, cfg.endsWithScript = 10*time.Minute, 20*time.Minute, true, true
	}
}

func (s *backupScript) newRunner(p *process, before func(*call)) *backup.Runner {
	p.external = true
	runner, err := p.newBackup(before)
	s.must(err)
	return runner
}

func (s *backupScript) interrupt(*call) {
	if work := s.pending; work != nil && inRoundStep(s.step) {
		s.pending = nil
		work()
	}
}

// snapshotDuring takes a snapshot, and does the work in its round.
func (s *backupScript) snapshotDuring(work func()) {
	s.pending = work
	s.snapshot()
	s.expect(s.pending == nil, ruleScript, "the round made no request in %s", s.step)
}

func (s *backupScript) snapshot() {
	if s.check.broken() {
		return
	}
	time.Sleep(time.Millisecond)
	if s.reader != nil {
		err := s.reader.readAll()
		s.expect(err == nil, ruleIndexRuns, "a read without faults: %v", err)
		return
	}
	_, err := s.runner.Round(s.ctx)
	s.expect(err == nil, ruleBackupRuns, "a round without faults: %v", err)
}

// auditBriefly does all that is due, in much less than a read grace.
func (s *backupScript) auditBriefly() { s.auditDuties() }

func (s *backupScript) auditDuties(only ...catalog.Duty) {
	p := s.spawn("a1")
	a, err := p.newAuditor(true, only...)
	for n := 0; n < 3 && err == nil; n++ {
		time.Sleep(30 * time.Second)
		_, err = a.Once(p.ctx, auditor.OnceOptions{})
	}
	s.must(err)
}

// auditInRounds runs the auditor only during rounds, until it has reached a state.
func (s *backupScript) auditInRounds(state string, reached func() bool) {
	for n := 0; n < 12 && !reached(); n++ {
		s.snapshotDuring(s.auditBriefly)
		time.Sleep(s.cfg.OrphanGrace + time.Hour)
	}
	s.expect(reached(), ruleScript, "the auditor never %s", state)
	s.snapshot()
}

// publishSlots leaves three slots and no writer.
func (s *backupScript) publishSlots() {
	owner := s.publish(s.spawn("w1"))
	s.must(s.appendTo(owner, streamNames[1], localtier.AckShared))
	s.must(s.append(owner, localtier.AckShared))
	s.crash(owner)
}

func (s *backupScript) firstSlotDeleted() bool { return !s.stands(segment.SlotKey(scriptChain, 1)) }

func trimDuringRound(s *backupScript) {
	owner := s.publish(s.spawn("w1"))
	s.must(s.trim(s.spawn("op1"), 2))
	s.snapshotDuring(func() {
		s.must(s.append(owner, localtier.AckShared))
		s.must(s.trim(s.spawn("op1"), 5))
	})
}

// compactionDuringRounds deletes slots that no checkpoint describes. The trim rules out counting their rows.
func compactionDuringRounds(s *backupScript) {
	s.publishSlots()
	s.must(s.audit(s.spawn("a1")))
	s.publishSlots()
	s.must(s.trim(s.spawn("op1"), 17))
	last := segment.SlotKey(scriptChain, s.chainRow().AbsorbedEnd-1)
	s.auditInRounds("deleted the last slot", func() bool { return !s.stands(last) })
}

func expiryDuringRounds(s *backupScript) {
	s.publishSlots()
	s.snapshotDuring(func() {
		s.retainOneRow()
		a := s.spawn("a1")
		_, err := a.catalog.RaiseWatermark(a.ctx, catalog.Watermark{Chain: scriptChain, Term: 1, Seq: 6, Segment: 2})
		s.must(err)
		s.auditDuties(catalog.DutyReclaim)
	})
	s.auditInRounds("deleted a slot", s.firstSlotDeleted)
}

// stalledRound lasts several read graces, but less than backup.MaxRound.
func stalledRound(s *backupScript) {
	s.publishSlots()
	s.snapshotDuring(func() {
		for range 3 {
			s.auditBriefly()
			time.Sleep(s.cfg.ReadGrace + time.Minute)
		}
	})
	s.expect(s.firstSlotDeleted(), ruleScript, "no slot was deleted")
}

// lostJournalRecord loses the only record of a trim, which only the witness can show.
func lostJournalRecord(s *backupScript) {
	s.publishSlots()
	s.auditBriefly()
	before := s.mem.Keys()
	s.must(s.trim(s.spawn("op1"), 2))
	for _, key := range s.mem.Keys() {
		if strings.HasPrefix(key, segment.JournalPrefix) && !isWitness(key) && !slices.Contains(before, key) {
			s.take(s.mem, key)
			s.check.backups.journalLost = true
		}
	}
	s.snapshot()
}
