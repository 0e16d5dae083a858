package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// operate runs one command of the operator's, as a process of its own, until it worked or
// was tried often enough: an operator runs a command again.
func (s *Sim) operate(what string, tries int, command func(ctx context.Context, p *process) error) {
	if !s.recovery.halted {
		s.command(what, tries, command)
	}
}

// command starts the process of an operator's command.
func (s *Sim) command(what string, tries int, command func(ctx context.Context, p *process) error) *process {
	name := fmt.Sprintf("op%d", s.lives["op"]+1)
	s.lives["op"]++
	p, err := s.newProcess(name)
	if err != nil {
		s.check.violated(ruleStart, "%s: %v", name, err)
		return nil
	}
	s.note(name, what, "")
	p.command = true
	s.processes[name] = p
	s.running.Go(func() {
		for n := 0; n < tries && p.ctx.Err() == nil; n++ {
			err := command(p.ctx, p)
			p.hit("operator " + what + " " + p.outcome(err))
			if err == nil {
				break
			}
			p.pause(p.ctx, time.Second+p.jitter(5*time.Second))
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		p.finished = true
	})
	return p
}

// operatorTrim gives up a stream's rows below a position of its history.
func (s *Sim) operatorTrim() {
	stream := streamNames[s.rng.IntN(len(streamNames))]
	draw := s.rng.Float64()
	if s.rng.IntN(2) == 0 {
		draw = 1 - draw/8 // what was appended last, which may not be settled yet
	}
	s.operate("trim", 3, func(ctx context.Context, p *process) error {
		at, ok := s.check.trimTo(stream, draw)
		if !ok {
			return nil
		}
		succeeded := s.check.beginCut(stream, at)
		var trimmed catalog.Stream
		err := dbsession.Run(ctx, p.catalog, func(ctx context.Context) (err error) {
			trimmed, err = p.trimmer().TrimStream(ctx, stream, at)
			return err
		})
		if err == nil {
			succeeded()
			s.check.trimAcknowledged(trimmed)
		}
		if errors.Is(err, catalog.ErrNotFound) || errors.Is(err, catalog.ErrBeyondTip) {
			return nil
		}
		return err
	})
}

// trimTo draws a position of a stream's history and allows a trim to it.
func (k *checker) trimTo(stream string, draw float64) (segment.Pos, bool) {
	k.sim.applying.Lock()
	defer k.sim.applying.Unlock()
	t := k.model.stream(stream)
	if len(t.at) == 0 {
		return segment.Pos{}, false
	}
	at := t.at[int(draw*float64(len(t.at)))]
	k.trims[stream] = segment.Later(k.trims[stream], at)
	return at, true
}

func (s *Sim) operatorRemove() {
	s.removeStream(streamNames[s.rng.IntN(len(streamNames))], s.cfg.purges())
}

func (s *Sim) removeStream(stream string, purge bool) {
	s.operate("rm", 3, func(ctx context.Context, p *process) error {
		succeeded := s.check.beginCut(stream, segment.Pos{})
		if s.cfg.Seed%3 == 0 && stream != streamNames[0] { // which is a prefix of the others
			err := p.removePrefix(stream, streamops.DeleteOptions{Purge: purge})
			if err == nil {
				succeeded()
			}
			return err
		}
		err := dbsession.Run(ctx, p.catalog, func(ctx context.Context) error {
			deleted, err := p.trimmer().DeleteStream(ctx, stream)
			if err != nil {
				return err
			}
			succeeded()
			s.check.trimAcknowledged(deleted)
			if !purge {
				return nil
			}
			return p.catalog.Arm(ctx, catalog.DutyPurge, catalog.StreamID(deleted.ID), "", 0)
		})
		if errors.Is(err, catalog.ErrNotFound) {
			return nil
		}
		return err
	})
}

// operatorRetention sets a policy that gives up, or one that keeps.
func (s *Sim) operatorRetention() {
	r := catalog.Retention{Mode: catalog.RetentionInterest, SegmentBytes: 1000, MinSegments: 1}
	switch s.rng.IntN(4) {
	case 0:
		r.Rows = 1 + uint64(s.rng.IntN(60))
	case 1:
		r.Bytes = 1 + int64(s.rng.IntN(8000))
	case 2:
		r.Age = s.between(5*time.Second, time.Minute)
	case 3:
		r = catalog.Retention{Mode: catalog.RetentionKeep}
	}
	if r.Mode == catalog.RetentionInterest {
		s.applying.Lock()
		s.retained = true
		s.applying.Unlock()
	}
	s.operate("retention", 3, func(ctx context.Context, p *process) error {
		all, err := p.catalog.Topologies(ctx)
		for i := 0; err == nil && i < len(all); i++ {
			_, err = p.catalog.SetRetention(ctx, all[i].Epoch, r)
		}
		return err
	})
}
