package sim

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
)

// restoreHarmlessly publishes rows on a catalog whose restore lost nothing.
func restoreHarmlessly(s *script) {
	s.backUp()
	s.restore(false)
	owner := s.publish(s.spawn("w1"))
	s.must(s.append(owner, localtier.AckShared))
	s.crash(owner)
}

// beginRebuild takes a rebuild as far as revoking the old catalog.
func beginRebuild(s *script) {
	s.recovery.requested, s.recovery.started = true, true
	p := s.spawn("op2")
	_, err := witness.Revoke(p.ctx, p.classes, 1)
	s.must(err)
	s.expect(s.back.stale, ruleScript, "the catalog was not revoked")
}

func TestDeleteInFlightWhenRestoredCatalogIsRevoked(t *testing.T) {
	for _, kind := range []string{"seg", "pack"} {
		t.Run(kind, func(t *testing.T) {
			playScript(t, func(s *script) {
				restoreHarmlessly(s)
				if kind == "pack" {
					s.must(s.audit(s.spawn("a2")))
					s.must(s.trim(s.spawn("op1"), 7))
				}
				a := s.spawn("a1")
				deliver := s.dieBefore(a, "store delete "+kind, func() error { return s.audit(a) })
				beginRebuild(s)
				deliver()
			})
		})
	}
}

func TestDeleteDecidedAfterRevocationIsReported(t *testing.T) {
	cfg := Default(1)
	scripted(func(s *script) {
		restoreHarmlessly(s)
		beginRebuild(s)
		a := s.spawn("a1")
		a.catalog = hidesWitness{a.catalog}
		s.must(s.audit(a))
	})(&cfg)
	synctest.Test(t, func(t *testing.T) {
		if r := Run(cfg); !slices.ContainsFunc(r.Findings, func(f Finding) bool { return f.Rule == "I1" }) {
			t.Errorf("findings %v, want I1", r.Findings)
		}
	})
}
