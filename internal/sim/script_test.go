package sim

import (
	"testing"
	"testing/synctest"

	"github.com/strandline/strandline/catalog"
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
