package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// raceEachFence has the owner append before each of a process's first uploads of a slot.
func (s *script) raceEachFence(owner, closer *process) {
	races := 0
	closer.intercept = func(c *call) {
		if c.what == "store put" && c.bucket == s.mem && strings.HasPrefix(c.key, segment.SegPrefix) && races < 2*maxLostRaces {
			races++
			s.appendBriefly(owner)
		}
	}
}

// The rules for all rows check that each acknowledged one keeps its position.
func TestStoredSlotsSurvive(t *testing.T) {
	t.Parallel()
	for name, actions := range map[string]func(*script){
		"a rebuild": func(s *script) {
			owner, operator := s.store(s.disconnectedOwner(), 2), s.spawn("op1")
			s.recovery.started = true
			s.raceEachFence(owner, operator)
			s.must(operator.rebuild(nil))
			s.expect(s.tryShared(owner) != nil, ruleRebuild, "the owner acknowledged rows after the rebuild")
			if s.loseDisk(owner); !s.check.broken() {
				s.adoptRebuilt()
			}
		},
		"a reshard": func(s *script) {
			owner, operator := s.store(s.disconnectedOwner(), 2), s.spawn("op1")
			s.mu.Lock()
			s.stepped += 2 * s.cfg.Lease // only the catalog sees the lease end
			s.mu.Unlock()
			s.raceEachFence(owner, operator)
			s.must(operator.reshard(operator.ctx, 2, true))
			s.expect(s.tryShared(owner) != nil, "I8", "the owner acknowledged rows after its chain was closed")
			s.loseDisk(owner)
		},
		"a rollback of earlier slots": func(s *script) {
			owner := s.publish(s.spawn("w1"))
			s.backUp()
			s.must(s.append(owner, localtier.AckShared))
			s.store(s.disconnect(owner, ""), 1)
			s.restore(false)
			s.loseDisk(s.store(owner, 1))
			s.takeOver("w2")
		},
		"a late mirror commit": func(s *script) {
			owner := s.mirroringOwner()
			late := s.loseResponse(owner, false)
			s.store(s.disconnect(owner, ""), 2)
			if !s.check.broken() {
				s.perform(late, fate{})
			}
			s.loseDisk(owner)
			time.Sleep(time.Second) // for the outage of loseResponse
			s.takeOver("w2")
		},
		"an outage of the second bucket": func(s *script) {
			owner := s.disconnectedOwner()
			s.buckets[1].away = time.Now().Add(time.Minute)
			s.store(owner, 3)
			s.reconnect()
			s.must(owner.writer.Load().Flush(owner.ctx))
			time.Sleep(5 * time.Minute)
			s.expect(s.buckets[1].stands(segment.SlotKey(scriptChain, 2)), "I1", "the second bucket never got a stored slot")
		},
		"a restart": func(s *script) {
			s.crash(s.store(s.disconnectedOwner(), 3))
			s.reconnect()
			s.publish(s.spawn("w1"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := Default(1)
			mirrorScript(actions)(&cfg)
			runClean(t, cfg)
		})
	}
}

// A rebuild can move a head back, so a head that was read after one shows nothing.
func TestNoSlotIsStoredByAHeadFromAfterARebuild(t *testing.T) {
	t.Parallel()
	cfg := Default(1)
	mirrorScript(func(s *script) {
		owner, operator := s.disconnectedOwner(), s.spawn("op1")
		s.before(owner, "store get "+segment.HeadKey(scriptChain), func(*call) {
			quiesce() // a concurrent read of the witness comes first
			s.recovery.started = true
			s.must(operator.rebuild(nil))
		})
		s.expect(s.tryShared(owner) != nil, ruleRebuild, "the owner relied on a head that a rebuild had written")
		if s.loseDisk(owner); !s.check.broken() {
			s.adoptRebuilt()
		}
	})(&cfg)
	runClean(t, cfg)
}
