package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/internal/recovery/check"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// settleAll is the end of a run: the faults are over, every process is opened again on
// what it has, what was set aside is salvaged, the duties run dry; then the tier has to be
// clean (I5), and every acknowledged row is read back once, in order, byte-equal (I1).
func (s *Sim) settleAll() {
	s.faultsOver = true
	for _, step := range []struct {
		name string
		do   func() error
	}{
		{"deliver slow uploads", s.deliverSlow},
		{"leave relay objects", s.leaveRelayObjects},
		{"recover the catalog", s.recoverCatalog},
		{"recover late slots", s.recoverLateSlots},
		{"look at what is watched", func() error { s.check.watched(); return nil }},
		{"finish the topology", s.finishTopology},
		{"reopen", s.reopen},
		{"check the clients", s.checkCallers},
		{"end the transactions", s.endTransactions},
		{"clean", s.cleanBeforeSalvage},
		{"salvage", s.salvageDespiteLosses},
		{"accept losses", s.acceptLosses},
		{"finish the topics", s.finishTopics},
		{"run dry", s.runDry},
		{"complete the receipts", s.completeReceipts},
		{"fsck", s.fsck},
		{"read back", s.readBack},
		{"follow to the end", s.catchUp},
	} {
		s.note("", "end", step.name)
		if err := s.calmly(step.do); err != nil {
			s.check.violated("end", "%s: %v", step.name, err)
		}
		if s.check.broken() {
			return
		}
	}
	s.check.watched()
	s.check.strays()
	s.check.relayObjectsDeleted()
	s.check.discardsJustified()
	s.check.kept()
	s.check.nothingReported()
	s.check.mirrorDrained()
	s.check.erased()
	s.cat.View(s.check.replacedErased)
	s.cat.View(s.check.abortsErased)
	s.check.cost()
	s.checkContinuity()
	if err := s.calmly(s.replayAll); err != nil {
		s.check.violated(ruleLastValue, "replay the cleaned topics: %v", err)
	}
}

// endProcess is one that nothing befalls.
func (s *Sim) endProcess(m *machine) (*process, error) {
	name := "end"
	if m != nil && m.name == emptyMachine {
		name = m.name
	}
	p, err := s.newProcess(name)
	if err != nil {
		return nil, err
	}
	p.immune, p.machine = true, m
	return p, nil
}

// finishTopology goes on with a change that was under way.
func (s *Sim) finishTopology() error {
	p, err := s.endProcess(nil)
	if err != nil {
		return err
	}
	defer p.end()
	all, err := p.catalog.Topologies(p.ctx)
	if err != nil {
		return err
	}
	last := all[len(all)-1]
	if last.State == catalog.TopologyOpen {
		return nil
	}
	return p.reshard(p.ctx, last.Shards, last.Settle)
}

// reopen starts every writer on its machine, one after the other, and ends it in order.
func (s *Sim) reopen() error {
	for _, name := range sortedKeys(s.machines) {
		m := s.machines[name]
		m.disk = m.disk.Cut(s.rng.Uint64() | 1)
	}
	for _, name := range sortedKeys(s.machines) {
		if err := s.withWriter(s.machines[name], func(*process, *localtier.Writer) error { return nil }); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// withWriter opens a writer on a machine, and flushes and closes it.
func (s *Sim) withWriter(m *machine, do func(*process, *localtier.Writer) error) error {
	p, err := s.endProcess(m)
	if err != nil {
		return err
	}
	defer p.end()
	t := node.Newest(s.epochs())
	if t.State != catalog.TopologyOpen {
		return errors.New("no epoch is open")
	}
	o := p.writerOptions(t)
	o.Steal = true
	w, err := localtier.Open(p.ctx, o)
	if err != nil {
		return err
	}
	time.Sleep(time.Nanosecond) // what a start leaves to the background is done
	err = do(p, w)
	return errors.Join(err, w.Flush(p.ctx), w.Close(p.ctx))
}

// salvage appends again what lies in the quarantines.
func (s *Sim) salvage() error {
	for _, name := range sortedKeys(s.machines) {
		m := s.machines[name]
		all, err := localtier.ListQuarantineOn(context.Background(), m.disk, "/"+m.name)
		if err != nil {
			return err
		}
		for _, q := range all {
			s.cover.hitLocked(s, fmt.Sprintf("quarantine judged %t", q.Judged))
			if q.Damage != "" {
				return fmt.Errorf("%s: quarantine %s: %s", name, q.Dir, q.Damage)
			}
			err := s.withWriter(m, func(p *process, w *localtier.Writer) error {
				result, err := p.salvageAll(q, w, s.cfg.Hooks.writer(w).AppendWith)
				if result.Rows > 0 {
					s.cover.hitLocked(s, "salvaged")
				}
				if len(result.Resent) > 0 {
					s.cover.hitLocked(s, "resent rows not salvaged")
				}
				for stream := range result.Outdated {
					s.check.topics.outdated[stream] = true
				}
				for stream := range result.Skipped {
					s.check.unsalvaged[stream] = true
				}
				return err
			})
			if err != nil {
				return fmt.Errorf("%s: salvage %s: %w", name, q.Dir, err)
			}
		}
	}
	return nil
}

// o is the number of shards that a writer's epoch has: it serves all of them here.
func o(w *localtier.Writer) uint32 { return uint32(len(w.Status())) }

// dryRounds bound how often the duties run until nothing is owed: every grace, back-off
// and the day of a burned key come by.
const dryRounds = 60

// compactedObjects counts the stream objects and packs in all buckets.
func (s *Sim) compactedObjects() (n int) {
	for _, b := range s.buckets {
		for _, key := range b.Keys() {
			parsed, err := segment.ParseKey(key)
			if err != nil {
				continue
			}
			if parsed.Kind == segment.KeyStream || parsed.Kind == segment.KeyPack {
				n++
			}
		}
	}
	return n
}

// runDry runs an auditor with time passing until the tier owes nothing but its daily looks.
func (s *Sim) runDry() error {
	p, err := s.endProcess(nil)
	if err != nil {
		return err
	}
	defer p.end()
	a, err := p.newAuditor(true)
	if err != nil {
		return err
	}
	defer func() { s.summed(a.Summary()) }()
	time.Sleep(s.cfg.Lease + s.cfg.OrphanGrace) // of the writers; of the sweep for uploads
	quiet, duties := 0, owedDuties()
	if s.cfg.gcMaxAge() > 0 {
		duties = append(duties, catalog.DutyDeadBytes)
	}
	// Two pauses reach the last looks at burned keys.
	pause, pauses := s.cfg.OrphanGrace+13*time.Hour, 2
	if s.cfg.clean.minLag > 0 {
		// A tombstone is dated, cleaned, hidden and removed in separate passes, so run more in the same time.
		pause, pauses = pause/2, 4
	}
	for n := range dryRounds {
		before := s.compactedObjects()
		_, err = a.Once(p.ctx, auditor.OnceOptions{})
		if s.compactedObjects() < before {
			quiet = min(quiet, pauses-1) // a tombstone may have waited for that object, so the cleaner needs another pass
		}
		due, owed, nerr := s.cat.NextDue(p.ctx, duties)
		if nerr != nil {
			return nerr
		}
		if !owed && s.hasAborts() {
			due, owed = s.databaseNow().Add(s.cfg.OrphanGrace+time.Hour), true
		}
		if !owed {
			quiet++
			waitedAllPauses := quiet > pauses
			failsAfterPause := err != nil && quiet > 1
			if waitedAllPauses || failsAfterPause {
				return err
			}
			time.Sleep(pause)
			continue
		}
		quiet = 0
		// A marker that is due may be leased still: for long, if the database's clock was set back.
		time.Sleep(max(due.Sub(s.databaseNow()), time.Second<<min(n, 12)))
	}
	s.cat.View(func(v memory.View) {
		for m := range v.Markers() {
			err = errors.Join(err, fmt.Errorf("marker %s %s is due %s (%d attempts: %s)", m.Duty, m.ID, m.Due, m.Attempts, m.LastError))
		}
	})
	if s.hasAborts() {
		s.check.violated(ruleEnds, "an abort is never forgotten: %v", err)
	}
	s.check.violated("I5", "the duties never ran dry: %v", err)
	return nil
}

// owedDuties are those whose markers wait on something: burned keys that can still be
// derived are looked at daily for ever.
func owedDuties() []catalog.Duty {
	return []catalog.Duty{
		catalog.DutySettle, catalog.DutyPackMerge, catalog.DutyGC, catalog.DutyTailFill, catalog.DutyReapCheck, catalog.DutyTrimCheck,
		catalog.DutyReclaim, catalog.DutyTeardown, catalog.DutyPurge,
	}
}

// fsck is I5: nothing but what refs name and the records.
func (s *Sim) fsck() error {
	p, err := s.endProcess(nil)
	if err != nil {
		return err
	}
	defer p.end()
	// It changes nothing, whichever of two chains it looks at first.
	s.setDirect(true)
	defer s.setDirect(false)
	rep, err := check.Fsck(p.ctx, p.catalog, p.classes, check.Config{Deep: true, Settled: true})
	if err != nil {
		return err
	}
	for _, d := range rep.Damage {
		s.check.violated("I2", "fsck: damage: %+v", d)
	}
	for _, r := range rep.Rotten {
		if s.check.excused(exemptLostCopy, s.wasTaken(r.Bucket, r.Key)) {
			s.cover.hitLocked(s, "a lost copy told by fsck")
			continue
		}
		s.check.violated("I1", "fsck: rotten: %+v", r)
	}
	for _, g := range rep.Garbage {
		s.check.violated("I5", "fsck: garbage: %+v", g)
	}
	s.cat.View(func(v memory.View) {
		for in := range v.Intents() {
			if in.State != catalog.IntentBurned {
				s.check.violated("I5", "a %s intent of %s", in.State, in.Key)
			}
		}
	})
	return nil
}
