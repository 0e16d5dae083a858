package sim

import (
	"context"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// strandedPlants let retention pass a consumer, salvage restore deleted rows, or a loss go unreported.
func strandedPlants() []Plant {
	above := func(name string, rule Rule, actions func(*script), wrap func(catalog.Catalog) catalog.Catalog) Plant {
		return Plant{Name: name, Rules: []Rule{rule}, tune: scripted(actions), plant: func(cfg *Config) {
			cfg.Hooks.Above = func(_ string, c catalog.Catalog) catalog.Catalog { return wrap(c) }
		}}
	}
	dropping := func(family string) func(catalog.Catalog) catalog.Catalog {
		return func(c catalog.Catalog) catalog.Catalog { return dropsState{c, family} }
	}
	return []Plant{
		above("consumer: acknowledged before the catalog has it", ruleSkipped, consumerDuringExpiry, func(c catalog.Catalog) catalog.Catalog { return dropsConsumers{c} }),
		{Name: "consumer: trims that do not check it", Rules: []Rule{ruleSkipped}, tune: scripted(consumerDuringExpiry), plant: func(cfg *Config) { cfg.skip(memory.Consumer) }},
		above("salvage: a delete that is not recorded", ruleSalvage, deleteAfterFailover, dropping(statetable.Deleted)),
		above("salvage: the same, before a rebuild", ruleSalvage, rebuildAfterDelete, dropping(statetable.Deleted)),
		above("salvage: a prefix that is not recorded", ruleSalvage, lateRows{byPrefix: true, unknown: true, after: replace}.play, dropping(statetable.Deleted)),
		above("salvage: a forced delete that is not recorded", ruleSalvage, lateRows{after: replace}.play, dropping(statetable.Deleted)),
		above("salvage: trims ignored", ruleSalvage, trimAfterFailover, func(c catalog.Catalog) catalog.Catalog { return hidesTrims{c} }),
		above("salvage: local rows not recorded", ruleUnreported, deleteAfterFailover, dropping(statetable.Local)),
	}
}

// dropsState pretends to store the records of one family.
type dropsState struct {
	catalog.Catalog
	family string
}

func (c dropsState) UpdateState(ctx context.Context, changes ...catalog.StateChange) ([]catalog.StateRecord, error) {
	if len(changes) > 0 && strings.HasPrefix(changes[0].Key, c.family) {
		return make([]catalog.StateRecord, len(changes)), nil
	}
	return c.Catalog.UpdateState(ctx, changes...)
}

type dropsConsumers struct{ catalog.Catalog }

func (c dropsConsumers) AbsorbSlot(ctx context.Context, a catalog.Absorb) (catalog.Absorbed, error) {
	a.Consumers = nil
	return c.Catalog.AbsorbSlot(ctx, a)
}

type hidesTrims struct{ catalog.Catalog }

func (c hidesTrims) Stream(ctx context.Context, name string) (catalog.Stream, error) {
	s, err := c.Catalog.Stream(ctx, name)
	s.LiveFrom = segment.Pos{}
	return s, err
}

// consumerDuringExpiry creates a consumer between the plan of shard retention and its trims.
func consumerDuringExpiry(s *script) {
	owner := s.publish(s.spawn("w1"))
	for range 11 {
		s.must(s.append(owner, localtier.AckShared))
	}
	a := s.spawn("a1")
	m := streamops.New(verbs.Around(s.cat, a.verb), a.classes, nil)
	s.must(m.ChangeRule(a.ctx, streamops.RuleChange{Prefix: "unrelated/", Age: streamops.Forever}))
	s.retainOneRow()
	s.applying.Lock()
	s.check.trims[scriptStream], s.check.expiring = streamops.End, true
	s.applying.Unlock()
	asked := false
	_, err := m.Expire(a.ctx, func(context.Context) error {
		asked = true
		defer quiesce()
		return owner.createConsumer(owner.ctx, owner.writer.Load(), scriptChain)
	})
	s.must(err)
	s.expect(asked, ruleScript, "shard retention planned no trim")
	s.must(owner.pull(owner.ctx, owner.writer.Load(), scriptChain))
}

// strandRows leaves three rows on the disk of w1, and returns the new owner.
func (s *script) strandRows() *process {
	owner := s.publish(s.spawn("w1"))
	s.must(s.append(owner, localtier.AckLocal))
	s.crash(owner)
	taker := s.spawn("w2")
	s.must(s.open(taker))
	s.expectReported()
	return taker
}

func (s *script) remove() {
	p, succeeded := s.spawn("op1"), s.check.beginCut(scriptStream, segment.Pos{})
	_, err := p.catalog.DeleteStream(p.ctx, scriptStream)
	s.must(err)
	succeeded()
}

func deleteAfterFailover(s *script) {
	taker := s.strandRows()
	s.remove()
	s.must(s.append(taker, localtier.AckShared))
}

func rebuildAfterDelete(s *script) {
	deleteAfterFailover(s)
	s.dropCatalog()
}

func trimAfterFailover(s *script) {
	s.must(s.append(s.strandRows(), localtier.AckShared))
	succeeded := s.check.beginCut(scriptStream, segment.Pos{Epoch: scriptChain.Epoch, Seq: 6})
	s.must(s.trim(s.spawn("op1"), 6))
	succeeded()
}
