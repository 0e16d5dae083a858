package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/httpapi"
)

// probeTime is how long a probe takes in a run without listeners.
const probeTime = time.Millisecond

// runID identifies a writer's process, and is empty in a run without probes.
func (p *process) runID() string {
	if !p.sim.cfg.probes {
		return ""
	}
	return fmt.Sprint(p.name, "/", p.life)
}

// probing returns how the process's writer probes the others.
func (p *process) probing() assign.Network {
	s := p.sim
	if !s.cfg.probes {
		return assign.Network{}
	}
	s.mu.Lock()
	s.probed[p.name] = p
	s.mu.Unlock()
	identify := s.identify
	if s.cfg.brokers && !s.cfg.topics {
		identify = (&httpapi.Remote{Transport: transport{p}}).Identify
	}
	return assign.Network{Run: p.runID(), Identify: func(ctx context.Context, address string) (string, error) {
		run, err := identify(ctx, address)
		p.noteProbe(address, run)
		if err == nil {
			p.hit("probe fine")
		} else {
			p.hit("probe failed")
		}
		return run, err
	}}
}

// identify answers a probe from the state of the process at an address.
func (s *Sim) identify(ctx context.Context, address string) (string, error) {
	ctx = wakeup.Of(ctx).Start(ctx, "probe "+address)
	for wait := probeTime; ; {
		if err := wakeup.Sleep(ctx, wait); err != nil {
			return "", err
		}
		s.mu.Lock()
		to := s.probed[address]
		running := to != nil && !to.dead
		if running {
			wait = time.Until(to.stalledUntil)
		}
		s.mu.Unlock()
		if !running {
			return "", errConnRefused
		}
		if wait <= 0 {
			return to.runID(), nil
		}
	}
}

// noteProbe records which run responded at an address, or "" if none did.
func (p *process) noteProbe(address, run string) {
	p.sim.mu.Lock()
	defer p.sim.mu.Unlock()
	if p.responded == nil {
		p.responded = map[string]map[string]time.Time{}
	}
	if p.responded[address] == nil {
		p.responded[address] = map[string]time.Time{}
	}
	p.responded[address][run] = time.Now()
}

// probeFailed reports whether one of the process's probes has missed a member since a time.
func (p *process) probeFailed(m assign.Member, since time.Time) bool {
	p.sim.mu.Lock()
	defer p.sim.mu.Unlock()
	for run, at := range p.responded[m.Address] {
		if run != m.Run && !at.Before(since) {
			return true
		}
	}
	return false
}
