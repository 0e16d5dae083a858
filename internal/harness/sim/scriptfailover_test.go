package sim

import (
	"errors"
	"fmt"
	"testing"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/node"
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

func TestForcedDeleteCoversRowsThatAFailoverHid(t *testing.T) {
	t.Parallel()
	for _, ack := range []localtier.Ack{localtier.AckLocal, localtier.AckMirrored} {
		for _, byPrefix := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s prefix=%t", ack, byPrefix), func(t *testing.T) {
				cfg := Default(1)
				mirrorScript(func(s *script) {
					s.hideRows(ack)
					s.removeAsCommand(byPrefix)
					s.expectTrim(7, func() { restart(s) })
				})(&cfg)
				cfg.mirror = ack == localtier.AckMirrored
				runClean(t, cfg)
			})
		}
	}
}

func TestDeleteWaitsForRowsThatTheMirrorLost(t *testing.T) {
	t.Parallel()
	cfg := Default(1)
	mirrorScript(func(s *script) {
		s.hideRows(localtier.AckMirrored)
		p := s.spawn("op1")
		b, err := broker.New(p.node(), broker.RoleCommand, broker.Options{})
		if err == nil {
			b.Serve(nil, node.Newest(s.epochs()))
			_, err = b.As(broker.Caller{}).Delete(p.ctx, scriptStream, broker.DeleteOptions{})
		}
		s.expect(errors.Is(err, broker.ErrUnpublished), ruleDelete, "the delete returned %v", err)
	})(&cfg)
	runClean(t, cfg)
}

func TestPlainDeleteCoversLocalRowsWhoseRecordWasLost(t *testing.T) {
	t.Parallel()
	for _, byPrefix := range []bool{false, true} {
		cfg := Default(1)
		mirrorScript(func(s *script) {
			s.hideRows(localtier.AckLocal)
			s.purgeAsCommand(byPrefix, false)
			s.expectTrim(7, func() { restart(s) })
		})(&cfg)
		cfg.mirror = false
		runClean(t, cfg)
	}
}
