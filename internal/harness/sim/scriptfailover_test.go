package sim

import (
	"errors"
	"fmt"
	"testing"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/localtier"
)

// hideRows leaves seqs 4 to 6 on the disk of w1, which dies. A failover loses their mirror or their mark.
func (s *script) hideRows(ack localtier.Ack) {
	owner := s.publish(s.spawn("w1"))
	s.back.backup = s.cat.Snapshot()
	s.must(s.append(owner, ack))
	s.crash(owner)
	s.rollBack()
	expire(s)
}

func TestDeleteCoversRowsThatAFailoverHid(t *testing.T) {
	t.Parallel()
	for _, ack := range []localtier.Ack{localtier.AckLocal, localtier.AckMirrored} {
		for _, byPrefix := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s prefix=%t", ack, byPrefix), func(t *testing.T) {
				cfg := Default(1)
				mirrorScript(func(s *script) {
					s.hideRows(ack)
					err := s.purgeAsCommand(byPrefix, false)
					s.expect(errors.Is(err, broker.ErrUnpublished), ruleDelete, "the unforced delete returned %v", err)
					s.removeAsCommand(byPrefix)
					restart(s)
					s.expect(s.chainRow().NextSeq == 4, ruleDelete, "the restart published deleted rows")
					s.applying.Lock()
					defer s.applying.Unlock()
					for _, r := range s.model.records {
						r.deleted = !r.inHistory // salvage must skip it
					}
				})(&cfg)
				cfg.mirror = ack == localtier.AckMirrored
				runClean(t, cfg)
			})
		}
	}
}
