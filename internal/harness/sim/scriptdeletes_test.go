package sim

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/broker"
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
	// dieBefore ends a restart of w1 at a call, and lets w2 take over.
	dieBefore := func(call string) func(*script) {
		return func(s *script) {
			p := s.spawn("w1")
			s.dieBefore(p, call, func() error { return s.open(p) })
			replace(s)
		}
	}
	for name, c := range map[string]lateRows{
		"restart after the lease":      {before: expire, after: restart},
		"restart after the purge":      {before: expire, after: func(s *script) { finishPurges(s); restart(s) }},
		"restart dies after uploading": {before: expire, after: dieBefore("cat AbsorbSlot")},
		"restart dies before its trim": {after: dieBefore("cat TrimStream")},
		"trimmed, retired and rebuilt": {after: func(s *script) {
			p := s.spawn("w1")
			s.dieBefore(p, "cat ChainRefs", func() error { return s.open(p) })
			s.must(s.audit(s.spawn("a1"), catalog.DutyTeardown))
			replace(s)
			rebuild(s)
		}},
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

// A row's timestamp comes from its client, so it cannot show that the row preceded a delete.
func TestRestartKeepsRowsAcceptedAfterAForcedDelete(t *testing.T) {
	t.Parallel()
	playScript(t, func(s *script) {
		owner := s.publish(s.spawn("w1"))
		s.must(s.append(owner, localtier.AckLocal))
		s.mu.Lock()
		s.stepped += time.Second // the delete's time is now later than the next row's
		s.mu.Unlock()
		s.removeAsCommand(false)
		live := s.check.live[scriptStream]
		s.must(s.append(owner, localtier.AckLocal))
		s.crash(owner)
		restart(s)
		s.expect(s.check.live[scriptStream] == live, ruleDelete, "the restart deleted the rows from %s to %s", live, s.check.live[scriptStream])
	})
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
				p := s.spawn("op1")
				b, err := broker.New(p.node(), broker.RoleCommand, broker.Options{})
				if err == nil {
					b.Serve(nil, node.Newest(s.epochs()))
					_, err = b.As(broker.Caller{}).Delete(p.ctx, scriptStream, broker.DeleteOptions{})
				}
				s.expect(errors.Is(err, broker.ErrUnpublished), ruleDelete, "the delete returned %v", err)
			})
		})
	}
}
