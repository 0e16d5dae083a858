package sim

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
)

func TestDeleteCoversLateRowsAndNoOthers(t *testing.T) {
	if testing.Short() {
		t.Skip("runs many simulations")
	}
	t.Parallel()
	rebuild := func(s *script) { s.dropAndRebuild() }
	reshard := func(s *script) {
		expire(s)
		p := s.spawn("op2")
		s.must(p.reshard(p.ctx, 2, true))
	}
	for name, c := range map[string]lateRows{
		"restart after the lease":  {before: expire, after: restart},
		"restart after the purge":  {before: expire, after: func(s *script) { finishPurges(s); restart(s) }},
		"restart during the lease": {after: restart},
		"restart with newer rows":  {running: true, after: restart},
		"takeover":                 {after: replace},
		"takeover after the purge": {after: func(s *script) { finishPurges(s); replace(s) }},
		"takeover with newer rows": {running: true, after: replace},
		"reshard":                  {after: reshard},
		"rebuild":                  {after: rebuild},
		"after a takeover":         {before: replace, after: finishPurges},
		"after a reshard":          {before: reshard, after: finishPurges},
		"after a rebuild":          {before: rebuild, after: finishPurges},
	} {
		for variant := range 4 {
			c := c
			c.byPrefix, c.unknown = variant&1 != 0, variant&2 != 0
			t.Run(fmt.Sprintf("%s prefix=%t unknown=%t", name, c.byPrefix, c.unknown), func(t *testing.T) {
				t.Parallel()
				cfg := Default(1)
				forgetting(c.play)(&cfg)
				runClean(t, cfg)
			})
		}
	}
}

// A forced delete that dies at any step of its takeover has deleted nothing, and can be repeated.
func TestForcedDeleteSurvivesACrash(t *testing.T) {
	t.Parallel()
	for _, call := range []string{"cat AcquireChain", "store put seg/", "cat AbsorbSlot", "store put meta/witness", "cat UpdateState " + statetable.Clean, "cat DeleteStream"} {
		t.Run(call, func(t *testing.T) {
			t.Parallel()
			crash := func(s *script) {
				p := s.spawn("op2")
				b, err := broker.New(p.node(), broker.RoleCommand, broker.Options{})
				if s.must(err); err != nil {
					return
				}
				b.Serve(nil, node.Newest(s.epochs()))
				s.dieBefore(p, call, func() error {
					_, err := removeAlone(p.ctx, b.As(broker.Caller{}), scriptStream, false, broker.DeleteOptions{Force: true})
					return err
				})
			}
			playScript(t, lateRows{before: crash, after: restart}.play)
		})
	}
}

func TestDeleteWaitsForRowsThatARestartWouldPublish(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*testing.T, *script){
		"the claim omits them, as after acks=1": func(t *testing.T, s *script) {
			row := s.chainRow()
			claim := assign.Claim{Member: "w1", Owner: row.Owner, Term: row.Term}
			_, err := s.cat.UpdateState(t.Context(), claim.Put(scriptChain))
			s.must(err)
		},
		"a takeover died before its fence": func(_ *testing.T, s *script) {
			p := s.spawn("w2")
			s.dieBefore(p, "store put seg/", func() error { return s.open(p) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			playScript(t, func(s *script) {
				owner := s.publish(s.spawn("w1"))
				s.must(s.append(owner, localtier.AckLocal))
				s.crash(owner)
				prepare(t, s)
				time.Sleep(2 * s.cfg.Lease)
				err := s.purgeAsCommand(false, false)
				s.expect(errors.Is(err, broker.ErrUnpublished), ruleDelete, "the delete returned %v", err)
			})
		})
	}
}
