package sim

import (
	"context"
	"errors"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// guardedRole is the name under which Hooks.Above wraps a reader's witness.Guard.
const guardedRole = "guarded"

// deletePlants each disable one guard against a wrong result with a success code.
func deletePlants() []Plant {
	writer := func(wrap func(broker.Writer) broker.Writer) func(*Config) {
		return func(cfg *Config) { cfg.Hooks.Writer = wrap }
	}
	missed := []Rule{ruleDelete, ruleSalvage}
	return []Plant{
		{
			Name: "delete: appends resume before the commit", Rules: []Rule{ruleDelete}, tune: deletesOfLocalRows(nil),
			plant: writer(func(w broker.Writer) broker.Writer { return resumesEarly{w} }),
		},
		{
			Name: "delete: pending rows are not published", Rules: missed, tune: deletesOfLocalRows(nil),
			plant: writer(func(w broker.Writer) broker.Writer { return pausesNothing{w} }),
		},
		{Name: "delete: an unreachable holder is ignored", Rules: missed, tune: deletesOfLocalRows((*Sim).crashOwner), plant: func(cfg *Config) {
			cfg.Hooks.Above = func(_ string, c catalog.Catalog) catalog.Catalog { return hidesHolder{c} }
		}},
		{Name: "salvage: the owner does not check for a delete", Rules: []Rule{ruleSalvage}, tune: scripted(deleteDuringSalvage), plant: func(cfg *Config) {
			cfg.Hooks.Writer = func(w broker.Writer) broker.Writer { return dropsCondition{w} }
		}},
		{Name: "a read that does not wait for an unregistered slot", Rules: []Rule{"I7"}, tune: scripted(readOneSlotBehind), plant: func(cfg *Config) {
			cfg.Hooks.Above = func(name string, c catalog.Catalog) catalog.Catalog {
				if name != guardedRole {
					return c
				}
				return witness.RegisteredOnly(c)
			}
		}},
	}
}

// deletesOfLocalRows makes a short run with deletes. fault, unless it is nil, happens several times.
func deletesOfLocalRows(fault func(*Sim)) func(*Config) {
	return func(cfg *Config) {
		brokerIncident(cfg, func(s *Sim, _ *process) {
			s.localFrom = time.Now()
			for at := 5 * time.Second; fault != nil && at < time.Minute; at += 15 * time.Second {
				s.in(at, func() { fault(s) })
			}
		})
		cfg.deletes, cfg.Followers = true, 0
	}
}

// crashOwner kills the owner of the only shard, which restarts on its disk.
func (s *Sim) crashOwner() {
	if owner := s.firstStreamsOwner(); owner != nil {
		s.kill(owner, "an incident")
	}
}

type resumesEarly struct{ broker.Writer }

func (w resumesEarly) PauseStreams(ctx context.Context, name string, prefix bool) ([]segment.Shard, func(), error) {
	shards, resume, err := w.Writer.PauseStreams(ctx, name, prefix)
	if err == nil {
		resume()
	}
	return shards, func() {}, err
}

type pausesNothing struct{ broker.Writer }

func (w pausesNothing) PauseStreams(ctx context.Context, name string, prefix bool) ([]segment.Shard, func(), error) {
	return w.Writer.PauseStreams(ctx, name+" is not this stream", prefix)
}

// hidesHolder tells a delete that its shard never had an owner.
type hidesHolder struct{ catalog.Catalog }

func (c hidesHolder) Chain(ctx context.Context, chain segment.Chain) (catalog.ChainRow, error) {
	row, err := c.Catalog.Chain(ctx, chain)
	if calledFrom(".streamHolder") {
		row.Term = 0
	}
	return row, err
}

func (c hidesHolder) Chains(ctx context.Context) ([]catalog.ChainRow, error) {
	rows, err := c.Catalog.Chains(ctx)
	for i := 0; calledFrom(".holders") && i < len(rows); i++ {
		rows[i].Term = 0
	}
	return rows, err
}

type dropsCondition struct{ broker.Writer }

func (w dropsCondition) AppendWith(ctx context.Context, stream string, rows []segment.Row, o localtier.AppendOptions) (localtier.Result, error) {
	o.IfLast = ""
	return w.Writer.AppendWith(ctx, stream, rows, o)
}

// deleteDuringSalvage deletes a stream after salvage has checked a frame and before it is appended.
func deleteDuringSalvage(s *script) {
	s.crash(s.strandRows())
	p := s.spawn("w1")
	if s.must(s.open(p)); s.check.broken() {
		return
	}
	all, err := localtier.ListQuarantineOn(p.ctx, p.machine.disk, "/"+p.name)
	if s.expect(err == nil && len(all) == 1, ruleScript, "quarantined: %v, %v", all, err); s.check.broken() {
		return
	}
	owner := s.cfg.Hooks.writer(p.writer.Load())
	send := func(ctx context.Context, stream string, rows []segment.Row, o localtier.AppendOptions) (localtier.Result, error) {
		s.remove()
		return owner.AppendWith(ctx, stream, rows, o)
	}
	result, err := localtier.SalvageWith(p.ctx, all[0], p.salvageOptions(p.writer.Load(), send))
	s.must(err)
	s.expect(result.Skipped[scriptStream] == 3, ruleScript, "salvage reported %+v", result)
}

// readOneSlotBehind restores a catalog that lacks only the last slot, which no witness can show.
func readOneSlotBehind(s *script) {
	owner := s.publish(s.spawn("w1"))
	s.backUp()
	s.must(s.append(owner, localtier.AckShared))
	s.crash(owner)
	s.restore(false)
	p := s.spawn("r1")
	p.catalog = s.cfg.Hooks.above(guardedRole, witness.NewGuard(p.catalog, p.classes, p.log()).Catalog())
	reader, err := p.newReader(3)
	if s.must(err); s.check.broken() {
		return
	}
	read := func() error {
		rows := 0
		for _, err := range reader.Rows(p.ctx, scriptStream, segment.Pos{}, segment.Pos{}) {
			if err != nil {
				return err
			}
			rows++
		}
		s.expect(rows == len(s.model.records), "I7", "a read ended without an error after %d of %d acknowledged rows", rows, len(s.model.records))
		return nil
	}
	err = read()
	s.expect(err == nil || errors.Is(err, catalog.ErrUnavailable), "I7", "a read failed with %v", err)
	s.must(s.open(s.spawn("w1")))
	s.must(read())
}
