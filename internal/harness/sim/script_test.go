package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func playScript(t *testing.T, actions func(*script)) {
	t.Helper()
	cfg := Default(1)
	scripted(actions)(&cfg)
	synctest.Test(t, func(t *testing.T) {
		r := Run(cfg)
		if err := r.Err(); err != nil {
			t.Error(err)
		}
	})
}

func TestExpiredRowsAreNotSalvagedAfterRebuild(t *testing.T) {
	playScript(t, func(s *script) {
		s.crash(s.publish(s.spawn("w1")))
		a := s.spawn("a1")
		s.retainOneRow()
		_, err := a.catalog.RaiseWatermark(a.ctx, catalog.Watermark{Chain: scriptChain, Term: 1, Seq: 3, Segment: 1})
		s.must(err)
		s.must(s.audit(a))
		s.dropCatalog()
	})
}

// The trim rules out counting rows, and ends inside an append that the writer may salvage.
func TestRebuildReportsLostFirstSlotAfterTrim(t *testing.T) {
	for name, prepare := range map[string]func(*script){
		"no head": func(*script) {},
		"due for deletion": func(s *script) {
			a := s.spawn("a1")
			s.must(s.audit(a, catalog.DutySettle))
			s.dieBefore(a, "store put meta/journal/", func() error { return s.audit(a, catalog.DutySettle, catalog.DutyTrimCheck) })
			s.expect(s.stands(segment.HeadKey(scriptChain)), ruleScript, "the chain has no head")
			for key := range s.check.named {
				s.take(s.mem, key)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			playScript(t, func(s *script) {
				owner := s.publish(s.spawn("w1"))
				s.must(s.append(owner, localtier.AckShared))
				s.crash(owner)
				s.must(s.trim(s.spawn("op1"), 2))
				prepare(s)
				key := s.loseSlot(1, s.buckets...)
				s.check.lost[key] = s.check.objects[key]
				s.dropCatalog()
				s.recovery.started = true
				if s.must(s.spawn("op2").rebuild(nil)); s.check.broken() {
					return
				}
				missing := s.recovery.report.Missing
				s.expect(len(missing) == 1 && missing[0].Key == key && missing[0].Stream == scriptStream, ruleRebuild, "reported %+v, want the rows of %s", missing, key)
				s.adoptRebuilt()
			})
		})
	}
}

func TestReaderNoticesLostSlotsThatBeginInReplica(t *testing.T) {
	playScript(t, func(s *script) {
		owner := s.publish(s.spawn("w1"))
		s.backUp()
		for range 2 {
			s.must(s.append(owner, localtier.AckShared))
		}
		s.crash(owner)
		s.loseSlot(2, s.mem)
		s.restore(false)
	})
}

// The output of a lost compaction looks abandoned, but a reader may have planned to read it.
func TestOutputOfALostCompactionIsKeptForAGrace(t *testing.T) {
	playScript(t, func(s *script) {
		s.crash(s.publish(s.spawn("w1")))
		compactor := s.spawn("a1")
		commit := s.dieBefore(compactor, "cat CommitRewrite", func() error { return s.audit(compactor, catalog.DutySettle) })
		s.backUp()
		commit()
		time.Sleep(2 * s.cfg.OrphanGrace)
		s.restore(false)
		judge := s.spawn("a2") // it was not running during the failover
		a, err := judge.newAuditor(false, catalog.DutyOrphan)
		if err == nil {
			_, err = a.Once(judge.ctx, auditor.OnceOptions{})
		}
		s.must(err)
	})
}
