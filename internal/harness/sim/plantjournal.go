package sim

import (
	"context"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/rebuild"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// journalPlants each leave something out of the recovery journal.
func journalPlants() []Plant {
	plant := func(name string, actions func(*script), hooks Hooks) Plant {
		return Plant{Name: "journal: " + name, Rules: []Rule{ruleRebuild}, tune: scripted(actions), plant: func(cfg *Config) { cfg.Hooks = hooks }}
	}
	above := func(wrap func(catalog.Catalog) catalog.Catalog) Hooks {
		return Hooks{Above: func(_ string, c catalog.Catalog) catalog.Catalog { return wrap(c) }}
	}
	return []Plant{
		plant("an entry does not name the one before", losesEntries, above(func(c catalog.Catalog) catalog.Catalog { return hidesLinks{c} })),
		plant("a checkpoint omits purges", dropDuringPurge, above(func(c catalog.Catalog) catalog.Catalog { return hidesPurges{c} })),
		plant("expired slots are deleted unrecorded", dropAfterExpiry, Hooks{
			Requests: func(_ string, d objstore.Driver) objstore.Driver { return blindIn{d, "journal.condemnedFooter"} },
		}),
	}
}

type hidesLinks struct{ catalog.Catalog }

func (c hidesLinks) ListState(ctx context.Context, prefix, after string, limit int) (catalog.StatePage, error) {
	if strings.HasPrefix(prefix, statetable.Journal) && calledFrom("(*Journal).writeLinked") {
		return catalog.StatePage{}, nil
	}
	return c.Catalog.ListState(ctx, prefix, after, limit)
}

type hidesPurges struct{ catalog.Catalog }

func (c hidesPurges) MarkersOf(ctx context.Context, d catalog.Duty, after string, limit int) ([]catalog.Marker, error) {
	if calledFrom("(*entry).addAllPurges") {
		return nil, nil
	}
	return c.Catalog.MarkersOf(ctx, d, after, limit)
}

// losesEntries loses the record of a trim, first with a later one and then as the newest.
func losesEntries(s *script) {
	owner := s.publish(s.spawn("w1"))
	s.must(s.append(owner, localtier.AckShared))
	s.crash(owner)
	operator := s.spawn("op1")
	for _, seqs := range [][]segment.Seq{{2, 3}, {4}} {
		var key string
		s.before(operator, "store put "+segment.JournalPrefix, func(c *call) { key = c.key })
		for _, seq := range seqs {
			s.must(s.trim(operator, seq))
		}
		s.applying.Lock()
		s.take(s.mem, key)
		s.applying.Unlock()
		report, err := rebuild.Run(operator.ctx, rebuild.Options{
			Classes: operator.classes, Now: operator.now, NewID: func() segment.UUID { return operator.newUUID("rebuild") }, Concurrency: 1, DryRun: true,
		})
		s.must(err)
		s.expect(err != nil || report.ExpiryHeld, ruleRebuild, "a rebuild does not notice the loss of %s", key)
		s.must(journal.New(operator.catalog, operator.classes).WriteCheckpoint(operator.ctx))
	}
}

func dropDuringPurge(s *script) {
	s.crash(s.publish(s.spawn("w1")))
	operator := s.spawn("op1")
	s.must(s.trim(operator, 3))
	stream, err := operator.catalog.Stream(operator.ctx, scriptStream)
	s.must(err)
	s.must(operator.catalog.Arm(operator.ctx, catalog.DutyPurge, catalog.StreamID(stream.ID), "", 0))
	s.must(journal.New(operator.catalog, operator.classes).WriteCheckpoint(operator.ctx))
	p := s.dropAndRebuild()
	purges, err := p.catalog.MarkersOf(p.ctx, catalog.DutyPurge, "", 1)
	s.must(err)
	s.expect(len(purges) == 1, ruleRebuild, "the rebuild dropped a purge")
}

// dropAfterExpiry expires all rows of a stream before any entry has described them.
func dropAfterExpiry(s *script) {
	s.crash(s.publish(s.spawn("w1")))
	a := s.spawn("a1")
	s.retainOneRow()
	_, err := a.catalog.RaiseWatermark(a.ctx, catalog.Watermark{Chain: scriptChain, Term: 1, Seq: 3, Segment: 1})
	s.must(err)
	s.must(s.audit(a, catalog.DutyReclaim, catalog.DutySettle, catalog.DutyTrimCheck))
	s.expect(!s.stands(segment.SlotKey(scriptChain, 1)), ruleScript, "the expired slot was not deleted")
	p := s.dropAndRebuild()
	stream, err := p.catalog.Stream(p.ctx, scriptStream)
	s.expect(err == nil && stream.Last.Seq == 3, ruleRebuild, "the stream ended at seq 3, and now ends at %s (%v)", stream.Last, err)
}

// dropAndRebuild returns a process on the rebuilt catalog.
func (s *script) dropAndRebuild() *process {
	s.dropCatalog()
	s.recovery.started = true
	if s.must(s.spawn("op2").rebuild(nil)); !s.check.broken() {
		s.adoptRebuilt()
	}
	return s.spawn("op3")
}
