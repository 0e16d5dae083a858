package sim

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/strandline/strandline/segment"
)

// An incident is a scripted fault of a shard's owner. Random faults rarely reach the narrow
// windows of a takeover, so these runs aim at them. It is called with Sim.mu held.
type incident func(s *Sim, owner *process)

const incidentAt = 20 * time.Second

// tune makes a short run of one shard and two writers, with no fault but the incident.
func (i incident) tune(cfg *Config) {
	*cfg = cfg.WithAutoWriters()
	cfg.incident, cfg.Writers, cfg.Shards, cfg.Readers, cfg.Buckets = i, 2, 1, 0, 1
	cfg.Events, cfg.Rollback, cfg.Drop, cfg.Rates = 0, false, false, Rates{}
	cfg.Span, cfg.Pace, cfg.takerDelay = 80*time.Second, 2*time.Second, 4*time.Second
}

func (s *Sim) drawIncident() {
	if s.cfg.incident == nil {
		return
	}
	s.in(incidentAt, func() {
		if owner := s.processes[s.check.rows[segment.Chain{Epoch: 1}].Address]; owner != nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.cfg.incident(s, owner)
		}
	})
}

// ownerWakesDuringTakeover has the owner's first local append race the taker.
func ownerWakesDuringTakeover(s *Sim, owner *process) {
	owner.stalledUntil = time.Now().Add(s.between(11*time.Second, 18*time.Second))
	s.localFrom = owner.stalledUntil
}

func catalogOutage(s *Sim, _ *process) {
	s.extendOutage(s.between(11*time.Second, 14*time.Second))
}

// failedDrain stops the owner during a bucket outage, with local rows, and keeps it away.
func failedDrain(s *Sim, owner *process) {
	s.localFrom = time.Now()
	s.in(5*time.Second, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.mem.away, s.terms[owner.name] = time.Now().Add(10*time.Second), true
	})
	s.in(12*time.Second, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		owner.stalledUntil = s.end
	})
}

func (p *process) delayTaker(ctx context.Context, verb string) {
	if p.sim.cfg.takerDelay > 0 && p.automatic() && (verb == "Topologies" || verb == "AcquireChain") {
		p.pause(ctx, p.sim.cfg.takerDelay+p.jitter(time.Millisecond))
	}
}

// wantsShared draws a client's acknowledgement.
func (s *Sim) wantsShared(rng *rand.Rand) bool {
	switch {
	case s.cfg.localOnly:
		return false
	case s.cfg.incident != nil:
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.localFrom.IsZero() || time.Now().Before(s.localFrom)
	case s.cfg.auto && s.cfg.Seed%2 == 0: // leave some shards free of local rows
		return rng.IntN(12) > 0
	}
	return rng.IntN(5) < 2
}
