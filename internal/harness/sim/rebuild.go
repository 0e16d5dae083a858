package sim

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// recovery is the operator's progress towards a rebuilt catalog. Processes access it under
// Sim.applying, and the scheduler while they are at rest.
type recovery struct {
	requested, scheduled, started bool
	dropped                       bool // the old catalog cannot be read
	dropStep                      int  // when the catalog will be dropped, if that is not a time
	waited                        bool // the rebuild has just waited for old auditors
	// loading is set when the rebuild creates its catalog. Old processes may run until then.
	loading, halted bool
	command         *process
	result          *memory.Snapshot
	report          *rebuild.Report
}

// dropCatalog destroys the catalog.
func (s *Sim) dropCatalog() {
	s.note("", "catalog dropped", "")
	s.check.update(s.check.noteSafeCommits)
	s.dropDue, s.back.commitsLost = false, true
	s.recovery.dropped, s.recovery.requested = true, true
	s.halt()
}

// abandonCatalog has the operator rebuild while the catalog is healthy and in use.
func (s *Sim) abandonCatalog() {
	s.note("", "catalog abandoned", "")
	s.dropDue, s.recovery.requested = false, true
}

// recover takes the next step of a failover or a recovery, and reports whether there was one.
func (s *Sim) recover() bool {
	switch r := &s.recovery; {
	case s.back.dueStep > 0 && s.steps >= s.back.dueStep:
		s.rollBack()
	case r.dropStep > 0 && s.steps >= r.dropStep:
		r.dropStep = 0
		s.dropCatalog()
	case r.waited:
		s.endWait()
	case r.loading && !r.halted:
		s.halt()
	case r.result != nil:
		s.adoptRebuilt()
	case r.requested && !r.scheduled, r.command != nil && r.command.over():
		r.scheduled, r.command = true, nil
		s.in(s.between(time.Second, 30*time.Second), s.operatorRebuild)
	default:
		return false
	}
	return true
}

// halt kills everything but the rebuild. Nothing restarts until the rebuild has succeeded.
func (s *Sim) halt() {
	s.recovery.halted = true
	for _, name := range sortedKeys(s.processes) {
		if p := s.processes[name]; !p.rebuilds && !p.external {
			s.kill(p, "for the rebuild")
		}
	}
}

// operatorRebuild runs the real rebuild under the run's faults. In some runs the old processes
// are stopped first, as --assume-stopped requires. In the others they all keep running.
func (s *Sim) operatorRebuild() {
	r := &s.recovery
	r.started = true
	if s.back.behind && s.rng.IntN(2) == 0 {
		s.halt()
	}
	halted := r.halted
	if halted {
		s.deliverDeletes()
	}
	r.command = s.command("rebuild", 3, func(_ context.Context, p *process) error {
		if halted {
			return p.rebuild(nil)
		}
		return p.rebuild(p.awaitAuditors)
	})
}

// awaitAuditors is the rebuild's wait for old auditors.
func (p *process) awaitAuditors(ctx context.Context, d time.Duration) error {
	if !p.pause(ctx, d) {
		return context.Cause(ctx)
	}
	p.hit("rebuild waited for old processes")
	p.sim.applying.Lock()
	defer p.sim.applying.Unlock()
	p.sim.recovery.waited = true
	return nil
}

// endWait establishes what docs/reference/rebuild.md assumes after the wait: auditors that were frozen
// during it have lost their credentials, and no abandoned delete is still in flight.
func (s *Sim) endWait() {
	s.recovery.waited = false
	if !s.check.excused(exemptRebuildWait, true) {
		return
	}
	for _, name := range sortedKeys(s.processes) {
		if p := s.processes[name]; p.audits && time.Since(p.stalledUntil) < rebuild.StopWait {
			s.kill(p, "frozen during the rebuild")
		}
	}
	s.deliverDeletes()
}

func (s *Sim) deliverDeletes() {
	for slices.ContainsFunc(s.late, func(c *call) bool { return c.op == objstore.OpDelete }) {
		s.applyLate(s.rng.IntN(len(s.late)))
	}
}

func (p *process) rebuild(wait func(context.Context, time.Duration) error) error {
	s, r := p.sim, &p.sim.recovery
	p.rebuilds = true
	fresh := memory.New(memory.Options{Clock: s.databaseNow})
	o := rebuild.Options{
		Classes: p.classes, Now: p.now, NewID: func() segment.UUID { return p.newUUID("rebuild") }, Concurrency: 1, Wait: wait,
		CanMirror: s.cfg.mirror,
		Create: func(context.Context) (catalog.Catalog, error) {
			s.applying.Lock()
			defer s.applying.Unlock()
			r.loading, r.dropped = true, true
			return s.cfg.Hooks.rebuilt(verbs.Around(fresh, p.verb)), nil
		},
	}
	if !r.dropped {
		o.Previous = p.catalog
	}
	report, err := rebuild.Run(p.ctx, o)
	if err == nil {
		s.applying.Lock()
		defer s.applying.Unlock()
		r.result, r.report = fresh.Snapshot(), report
	}
	return err
}

// adoptRebuilt makes the rebuilt catalog the one that all processes use.
func (s *Sim) adoptRebuilt() {
	s.note("", "catalog rebuilt", "")
	s.applying.Lock()
	defer s.applying.Unlock()
	if s.back.behind {
		s.cover.hitLocked(s, "rebuilt after a rollback")
	} else {
		s.cover.hitLocked(s, "rebuilt after a drop")
	}
	done := s.recovery
	s.recovery, s.back.behind, s.rebuilt = recovery{}, false, true
	if done.report.Incomplete() && !s.check.excused(exemptRebuildIncomplete, len(s.check.lost) > 0) {
		s.check.violated(ruleRebuild, "no object was lost, but the rebuild reports %+v", done.report.Missing)
	}
	needsOperator := len(done.report.Unaccepted) > 0 || done.report.DeletedMayReturn
	if needsOperator && !s.check.excused(exemptRebuildIncomplete, len(s.check.lost) > 0) {
		s.check.violated(ruleRebuild, "no object was lost, but the rebuild has the findings %+v and the notes %q", done.report.Unaccepted, done.report.Notes)
	}
	if done.report.ExpiryHeld && !s.check.excused(exemptRebuildIncomplete, len(s.check.lost) > 0) {
		s.check.violated(ruleRebuild, "no record was lost, but the rebuild holds expiry: %+v", done.report.Damaged)
	}
	if done.report.Epoch == 0 {
		s.check.violated(ruleRebuild, "the rebuild found no epoch")
	}
	s.replaceCatalog(done.result, done.report.Missing)
	s.check.doubtsListed(done.report)
	s.check.noteUnpublished(done.report)
	if err := s.mirrorAfterRebuild(done.report); err != nil {
		s.check.violated(ruleStart, "mirroring after the rebuild: %v", err)
	}
}

// recoverCatalog finishes a recovery after the faults. An operator who has seen no refusal
// starts an auditor and the writers first.
func (s *Sim) recoverCatalog() error {
	s.back.trigger = ""
	if s.dropDue {
		s.dropCatalog()
	}
	r := &s.recovery
	if s.back.behind && !r.started {
		if err := s.checkAlarm(); err != nil {
			return err
		}
	}
	if s.back.behind && !r.requested {
		err := s.finishTopology()
		if err == nil {
			err = s.reopen()
		}
		if r.requested = witness.IsStale(err); !r.requested {
			s.cover.hitLocked(s, "rollback replayed")
			return err
		}
	}
	if !r.requested {
		return nil
	}
	p, err := s.endProcess(nil)
	if err != nil {
		return err
	}
	defer p.end()
	r.started = true
	if err = p.rebuild(nil); err == nil {
		s.adoptRebuilt()
	}
	return err
}

// recoverLateSlots rebuilds again if a slot has arrived after a rebuild's closing fence, as fsck advises.
func (s *Sim) recoverLateSlots() error {
	if !s.hasSlotAfterFence() {
		return nil
	}
	s.cover.hitLocked(s, "rebuilt for a slot after the fence")
	s.recovery.requested = true
	return s.recoverCatalog()
}

func (s *Sim) hasSlotAfterFence() bool {
	s.applying.Lock()
	defer s.applying.Unlock()
	for key := range s.check.objects {
		slot, err := segment.ParseKey(key)
		row := s.check.rows[slot.Chain]
		if err == nil && slot.Kind == segment.KeySlot && lostrows.FollowsFence(&row, slot.ID) {
			return true
		}
	}
	return false
}

// checkAlarm requires an auditor to refuse a stale catalog and to record an alarm.
func (s *Sim) checkAlarm() error {
	p, err := s.endProcess(nil)
	if err != nil {
		return err
	}
	defer p.end()
	a, err := p.newAuditor(false)
	if err != nil {
		return err
	}
	_, err = a.Once(p.ctx, auditor.OnceOptions{})
	p.outcome(err)
	recorded := false
	s.cat.View(func(v memory.View) {
		for row := range v.AuditRows() {
			recorded = recorded || row.Kind == auditor.HoldRolledBack && row.Subject == "auditor"
		}
	})
	if s.back.stale && (!recorded || !witness.IsStale(err)) {
		s.check.violated(ruleRollback, "an auditor on a stale catalog returned %v; alarm recorded: %t", err, recorded)
	}
	return nil
}
