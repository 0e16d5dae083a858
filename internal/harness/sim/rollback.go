package sim

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// rollback is the state of a run whose catalog loses commits or is dropped. The lost commits
// never come back: they are replayed, or the operator rebuilds. Sim.applying guards it.
type rollback struct {
	backup *memory.Snapshot
	// trigger is the catalog operation whose next commit a failover will lose, and dueStep is when.
	trigger string
	dueStep int

	// former are the catalog's states just before it was rolled back or replaced.
	former []*memory.Snapshot
	// behind is true from a rollback until a rebuild, and stale once the witness proves it.
	behind, stale bool
	// commitsLost is true once the catalog was rolled back or dropped.
	commitsLost bool
	// refused is true if the readers' check rejected the restored catalog.
	refused bool
	// lastValid decides which deletes are allowed while the catalog is behind and stale. It is the
	// state before the rollback, or at a rebuild's revocation if the catalog was valid until then.
	lastValid *memory.Snapshot
	// lost are the rows whose registration was lost.
	lost map[segment.Chain]map[segment.Seq]pastRow
	// loose are objects whose intent or marker was lost. The final sweep must delete them.
	loose map[string]bool
}

func newRollback() rollback {
	return rollback{loose: map[string]bool{}, lost: map[segment.Chain]map[segment.Seq]pastRow{}}
}

// condemned reports whether a former catalog had condemned the key.
func (b *rollback) condemned(key string) bool {
	return slices.ContainsFunc(b.former, func(s *memory.Snapshot) bool {
		in := s.View().Intent(key)
		return in != nil && in.State != catalog.IntentStanding
	})
}

// announced reports whether a former catalog had an intent for the key.
func (b *rollback) announced(key string) bool {
	return slices.ContainsFunc(b.former, func(s *memory.Snapshot) bool { return s.View().Intent(key) != nil })
}

// switches counts how often the catalog has gone back or was replaced.
func (s *Sim) switches() int { return len(s.back.former) }

// switchedDuring reports whether the catalog changed under the process's current read.
func (k *checker) switchedDuring(p *process) bool {
	return k.excused(exemptOverlap, p.readEra != k.sim.switches())
}

func (p *process) beginRead() {
	p.sim.applying.Lock()
	defer p.sim.applying.Unlock()
	p.readEra, p.readBegan = p.sim.switches(), time.Now()
	p.readPromotions = len(p.sim.check.promotedNext)
	p.readStart = &liveness{maps.Clone(p.sim.check.live), maps.Clone(p.sim.check.rows)}
}

// drawRollback schedules the restore of a backup, or a failover that loses one chosen commit
// and the few steps after it.
func (s *Sim) drawRollback() {
	at, trigger := s.between(s.cfg.Span/6, s.cfg.Span/2), s.cfg.failoverAt
	if trigger == "" && s.rng.IntN(2) == 0 {
		verbs := []string{"AcquireChain", "AbsorbSlot", "CommitRewrite", "CondemnKey", "CondemnSlots", "TrimStream", "UpdateState"}
		trigger = verbs[s.rng.IntN(len(verbs))]
	}
	if trigger != "" {
		s.in(at/2, func() { s.back.trigger = "cat " + trigger })
		return
	}
	lost := s.between(time.Second, []time.Duration{s.cfg.ReadGrace / 2, at}[s.rng.IntN(2)])
	s.in(at-lost, func() { s.back.backup = s.cat.Snapshot() })
	s.in(at, s.rollBack)
}

// armFailover takes the standby's snapshot before the commit that it will lack.
func (s *Sim) armFailover(c *call) {
	if b := &s.back; b.trigger == c.what && !c.inline {
		b.trigger, b.backup = "", s.cat.Snapshot()
		b.dueStep = s.steps + s.rng.IntN(1<<s.rng.IntN(8))
		if s.cfg.failoverAt != "" {
			b.dueStep = s.steps + s.cfg.failoverSteps
		}
	}
}

// failoverPause is how long reads rely on their last check of the catalog. docs/reference/rebuild.md assumes
// that a failover which loses commits takes longer.
const failoverPause = 500 * time.Millisecond

func (s *Sim) rollBack() {
	s.note("", "catalog rolled back", "")
	s.applying.Lock()
	b := &s.back
	s.check.noteSafeCommits()
	b.dueStep, b.behind, b.commitsLost = 0, true, true
	s.replaceCatalog(b.backup, nil)
	b.lastValid = b.former[len(b.former)-1]
	s.applying.Unlock()
	s.diagnose()
	if s.check.excused(exemptFailoverPause, s.cfg.topics) {
		s.cutOff(outage{length: failoverPause})
	}
	if s.cfg.load.diesWithCatalog {
		s.killLeader()
		if a := s.victim("a"); a != nil {
			s.kill(a, "with the catalog")
		}
	}
}

// replaceCatalog requires s.applying.
func (s *Sim) replaceCatalog(with *memory.Snapshot, missing []rebuild.Missing) {
	s.back.former = append(s.back.former, s.cat.Snapshot())
	s.db.timeline.Add(1)
	s.switchCatalog(with, missing)
}

// switchCatalog moves the database and the checker to another state. It requires s.applying.
func (s *Sim) switchCatalog(with *memory.Snapshot, missing []rebuild.Missing) {
	s.cat.View(s.check.noteDead)
	s.check.dropMirrored(s.back.commitsLost)
	clear(s.check.storedNext) // rebase treats those slots like the ones whose registration is lost
	claimed := s.check.localClaims()
	s.newSession(with)
	s.check.noteLostClaims(claimed)
	s.compareMarks()
	s.check.readTopics()
	s.check.readTransactions(true)
	s.check.rebase(missing)
	s.cat.View(s.check.noteRevived)
	s.cat.View(s.check.stayDeleted)
	s.check.mirrored()
	s.check.transactionsWhole()
}

func isWitness(key string) bool {
	k, err := segment.ParseKey(key)
	return err == nil && k.Kind == segment.KeyWitness
}

// compareMarks updates back.stale from the real bucket and catalog.
func (s *Sim) compareMarks() {
	var published witness.Mark
	for i := range uint64(witness.Keys) {
		if body, _, ok := s.mem.body(witness.KeyAt(i)); ok {
			if m, _ := witness.Decode(body); m.Includes(published) {
				published = m
			}
		}
	}
	record, _ := s.cat.GetState(context.Background(), witness.StateKey)
	committed, _ := witness.Decode(record.Value)
	if !s.back.stale && published.Generation > committed.Generation {
		s.back.lastValid = s.cat.Snapshot()
	}
	s.back.stale = !committed.Includes(published)
	if s.back.stale && !s.back.behind && !s.recovery.started {
		s.check.violated(ruleRollback, "the witness is at %d, ahead of a healthy catalog at %d", published.Count, committed.Count)
	}
}

// diagnose runs the check of a reader that starts right after the rollback. It may pass only
// if each chain lacks at most its last slot. Lost slots look like stored ones, so they need not prove a rollback.
func (s *Sim) diagnose() {
	p, err := s.endProcess(nil)
	if err != nil {
		s.check.violated(ruleStart, "%v", err)
		return
	}
	defer p.end()
	s.setDirect(true)
	err = witness.Verify(p.ctx, p.catalog, p.classes)
	s.setDirect(false)
	_, lacksSlots := errors.AsType[*witness.UnregisteredError](err)
	switch {
	case witness.IsStale(err) || lacksSlots && !s.back.stale:
		s.applying.Lock()
		s.back.refused = true
		s.applying.Unlock()
		s.cover.hitLocked(s, "rollback detected by a reader")
	case err != nil || s.back.stale:
		s.check.violated(ruleRollback, "a reader's check of the restored catalog returned %v", err)
	default:
		for was := range s.back.former[0].View().Chains() {
			end := max(1, s.check.rows[was.Chain].AbsorbedEnd)
			if was.AbsorbedEnd > end+1 && s.stands(segment.SlotKey(was.Chain, end)) && s.stands(segment.SlotKey(was.Chain, end+1)) {
				s.check.violated(ruleRollback, "chain %s lost slots %d to %d, and a reader does not notice", was.Chain, end, was.AbsorbedEnd-1)
			}
		}
	}
}

// refused records that a process called the catalog stale, which makes the operator rebuild it.
func (p *process) refused(why string) {
	s := p.sim
	s.applying.Lock()
	defer s.applying.Unlock()
	switch {
	case !p.alive():
	case s.back.behind || s.recovery.started:
		s.recovery.requested = true
	default:
		s.check.violated(ruleRollback, "false alarm by %s: %s", p.name, why)
	}
}

// outcome names an error by its kind, and passes a refusal of the catalog on to the operator.
func (p *process) outcome(err error) string {
	if witness.IsStale(err) {
		p.refused(err.Error())
	}
	return kindOf(err)
}
