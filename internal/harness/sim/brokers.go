package sim

import (
	"context"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/powercut"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// brokerHold replaces broker.HoldTime, because a waiting request takes 60 steps per second.
const brokerHold = 700*time.Millisecond + 11

// WithBrokers returns a run of automatic writers that serve HTTP, and of clients that use any of them.
func (c Config) WithBrokers() Config {
	c = c.WithAutoWriters()
	c.brokers, c.Readers, c.Rollback, c.Drop = true, 0, false, false
	c.Span, c.Steps, c.Events, c.Trims, c.Reshards = 2*time.Minute, 8000, 6, 2, int(c.Seed%2)
	c.Lease, c.Pace, c.extraStreams = 20*time.Second, 12*time.Second, len(streamNames)
	c.Rates.Wait, c.Rates.Crash = 3, 0
	c.Rates.AwayCatalogMax, c.Rates.AwayStoreMax = 15*time.Second, 15*time.Second
	return c
}

// WithProbes is WithBrokers, with writers that check each other's addresses before a shard moves.
func (c Config) WithProbes() Config {
	c = c.WithBrokers()
	c.probes = true
	return c
}

// startCallers begins the clients, and draws the faults that they must meet in every run.
func (s *Sim) startCallers() {
	if !s.cfg.brokers {
		return
	}
	s.startIdleExpiry()
	for _, name := range sortedKeys(s.cfg.callers()) {
		s.begin(name)
	}
	if s.cfg.incident == nil && !s.cfg.isSlow() && s.cfg.outageOnly == nil {
		s.in(s.between(10*time.Second, s.cfg.Span), s.eventTerm)
		s.in(s.between(10*time.Second, s.cfg.Span), s.freezeOwner)
		s.in(s.between(10*time.Second, s.cfg.Span/2), s.loseOwnersDisk)
	}
}

// firstStreamsOwner returns nil if that writer is not running.
func (s *Sim) firstStreamsOwner() *process {
	epochs := s.epochs()
	t := epochs[len(epochs)-1]
	return s.processes[s.check.rows[segment.Chain{Epoch: t.Epoch, Shard: segment.ShardOf(streamNames[0], t.Shards)}].Address]
}

// freezeOwner stalls the owner of the first stream, often until it has been replaced.
func (s *Sim) freezeOwner() {
	if owner, d := s.firstStreamsOwner(), s.between(5*time.Second, 2*s.cfg.Lease); owner != nil {
		s.note(owner.name, "stalls", d.String())
		s.mu.Lock()
		defer s.mu.Unlock()
		owner.stalledUntil = time.Now().Add(d)
	}
}

// loseOwnersDisk kills the owner of the first stream. It restarts with an empty disk.
func (s *Sim) loseOwnersDisk() {
	owner := s.firstStreamsOwner()
	if owner == nil {
		return
	}
	s.kill(owner, "its disk is lost")
	s.in(time.Millisecond, func() {
		m := owner.machine
		m.disk = powercut.New()
		m.disk.Quiet()
		m.life++
	})
}

// listen gives a writer process its broker. It accepts requests from the first call of serve
// until stop. Followers end when ctx does.
func (p *process) listen(ctx context.Context) (serve func(*localtier.Writer, catalog.Topology), stop func(), err error) {
	s := p.sim
	if s.cfg.topics {
		return p.listenForTopics(ctx)
	}
	if !s.cfg.brokers {
		return func(*localtier.Writer, catalog.Topology) {}, func() {}, nil
	}
	reader, err := p.newReader(3)
	if err != nil {
		return nil, nil, err
	}
	streams := streamops.New(p.catalog, p.classes, reader)
	parts := broker.Parts{Catalog: p.catalog, Reader: reader, Classes: p.classes, Trimmer: streams.Trimmer(), Streams: streams}
	remote := &httpapi.Remote{Transport: transport{p}}
	if plant := s.cfg.Hooks.Broker; plant != nil {
		plant(&parts, remote)
	}
	remote.Own.Transport = remote.Transport
	b := parts.New(broker.RoleWriter, broker.Options{
		Logger: p.log(), Remote: remote, AutoAddress: p.name, Hold: brokerHold, FollowPoll: followPoll, Stopping: ctx.Done(),
	})
	stopExpiry := p.deleteIdleStreams(ctx, b)
	l := &listener{p: p, handler: httpapi.Handler(httpapi.Deps{Broker: b, Remote: remote, Run: p.runID(), Logger: p.log()})}
	serve = func(w *localtier.Writer, t catalog.Topology) {
		b.Serve(s.cfg.Hooks.writer(recordingWriter{w, p, p.machine.life}), t)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.listeners[p.name] = l
	}
	return serve, func() {
		stopExpiry()
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.listeners[p.name] == l {
			delete(s.listeners, p.name)
		}
	}, nil
}

// recordingWriter notes which disk has the rows of an append, which its client cannot know.
type recordingWriter struct {
	*localtier.Writer
	p    *process
	life int // of the disk
}

// placement is a position that an owner returned for an append, named by its first row.
type placement struct {
	payload string
	token   segment.Token
}

// AppendWith implements broker.Writer.
func (w recordingWriter) AppendWith(ctx context.Context, stream string, rows []segment.Row, o localtier.AppendOptions) (localtier.Result, error) {
	res, err := w.Writer.AppendWith(ctx, stream, rows, o)
	if s := w.p.sim; err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.placed[placement{string(rows[0].Payload), res.Token(res.First)}] = w
	}
	return res, err
}
