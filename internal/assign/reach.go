package assign

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/server/isolation"
)

const (
	// probeTimeout exceeds a connection attempt between writers.
	probeTimeout = 2500 * time.Millisecond
	// recheckAfter is how long a successful probe is trusted. A handover makes its own.
	recheckAfter = 10 * time.Second
	// confirmAfter is how long probes must fail before a member counts as unreachable.
	confirmAfter = 2 * time.Second
	// staleDNS exceeds the 30 seconds for which Kubernetes keeps the address of a replaced pod.
	staleDNS = 45 * time.Second
	// maxReason keeps heartbeats small.
	maxReason = 200
)

// ErrUnreachable means that a member does not respond at its address.
var ErrUnreachable = errors.New("the writer cannot be reached at its address")

// Network is how a server checks the other writers' addresses.
type Network struct {
	// Run identifies this process. It is what Identify returns for its address.
	Run string
	// Identify returns the Run of the process that responds at an address, which is empty for an
	// older release. It returns errors.ErrUnsupported if this writer's own settings prevent the check.
	Identify func(ctx context.Context, address string) (run string, err error)
	// Arrival, if set, learns when the others have reached this process.
	Arrival *Arrival
	// Isolation, if set, learns of each successful heartbeat.
	Isolation *isolation.Monitor
	// Partitions, if set, counts the Kafka partitions in each shard.
	Partitions func(shards uint32) []int
}

// Prober tracks which members one writer can reach. It is safe for concurrent use.
type Prober struct {
	Network
	running sync.WaitGroup

	mu        sync.Mutex
	targets   map[string]*target // by member ID
	updatedAt time.Time
}

type target struct {
	pulse
	probing      bool
	listening    bool      // it has been Stable, so its startup is over
	probedAt     time.Time // when the latest finished probe began
	err          error
	failingSince time.Time // zero unless it was listening
	reportedFor  time.Time // the failingSince that NewlyMisconfigured last returned it for
}

// NewProber returns a prober. With the zero Network, every member counts as reachable.
func NewProber(n Network) *Prober {
	return &Prober{Network: n, targets: map[string]*target{}}
}

// Update starts the probes that are due and returns the value for Member.Unreached. pending means
// that one of those members has not been probed since fresh, and may yet be reached.
// It also marks the members of v that are late or down, so call it before Planner.Observe.
func (p *Prober) Update(ctx context.Context, v *View, self string, fresh time.Time) (unreached map[string]string, pending bool) {
	if p.Identify == nil {
		return nil, false
	}
	p.Arrival.observe(v, self)
	p.mu.Lock()
	defer p.mu.Unlock()
	unreached, known := map[string]string{}, p.targets
	p.targets = map[string]*target{}
	now := time.Now()
	ownSlack := v.slackOf(self)
	interrupted := now.Sub(p.updatedAt) > watchGap+ownSlack
	p.updatedAt = now
	for i, m := range v.Members {
		watched := v.watches(m)
		givenUp := m.Overdue() && !watched
		if m.ID == self || m.Address == "" || m.Draining || givenUp {
			continue
		}
		t := known[m.ID]
		if t == nil {
			t = &target{err: ErrUnreachable}
		}
		p.targets[m.ID], t.listening = t, t.listening || m.Stable
		t.listen(m, now, interrupted)
		slack := max(ownSlack, m.Slack)
		m.late, m.down = watched && now.Sub(t.silentSince) >= lateAfter+slack, watched && t.down(now, slack)
		v.Members[i] = m
		if t.due(fresh, m.late) {
			p.start(ctx, m, t)
		}
		if t.err != nil && !m.down {
			unreached[m.ID], pending = t.reason(), pending || t.probedAt.Before(fresh)
		}
	}
	return unreached, pending
}

// NewlyMisconfigured returns the running members that have been unreachable for longer than a rollout
// explains. It returns each one once per outage.
func (p *Prober) NewlyMisconfigured(v *View) (members []Member) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, m := range v.Members {
		t := p.targets[m.ID]
		if t == nil || m.down || t.failingSince.IsZero() {
			continue
		}
		if t.probedAt.Sub(t.failingSince) >= staleDNS && !t.reportedFor.Equal(t.failingSince) {
			t.reportedFor = t.failingSince
			members = append(members, m)
		}
	}
	return members
}

func (p *Prober) start(ctx context.Context, m Member, t *target) {
	t.probing = true
	p.running.Go(func() {
		_ = p.Check(ctx, m) // recorded in t
		p.mu.Lock()
		defer p.mu.Unlock()
		t.probing = false
	})
}

// due reports whether to start a probe. A failed one is repeated sooner, because the member gets no
// shards until one succeeds.
func (t *target) due(fresh time.Time, late bool) bool {
	if t.probing {
		return false
	}
	age := time.Since(t.probedAt)
	if late {
		return age >= QuickHeartbeat/2
	}
	if t.err != nil {
		return age >= Heartbeat/2 || t.probedAt.Before(fresh)
	}
	return age >= recheckAfter
}

// reason is empty until the failure is confirmed.
func (t *target) reason() string {
	if t.failingSince.IsZero() || t.probedAt.Sub(t.failingSince) < confirmAfter {
		return ""
	}
	return fmt.Sprintf("%.*s", maxReason, t.err)
}

// Check probes a member now. Its error wraps ErrUnreachable.
func (p *Prober) Check(ctx context.Context, m Member) error {
	if p.Identify == nil || m.Address == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	began := time.Now()
	run, err := p.Identify(ctx, m.Address)
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		err = nil
	case errors.Is(err, context.DeadlineExceeded):
		err = errors.New("the connection timed out")
	case err == nil && run != m.Run:
		err = errors.New("a different process responds there")
	}
	p.record(m.ID, began, err)
	if err != nil {
		return fmt.Errorf("%w %s: %w", ErrUnreachable, m.Address, err)
	}
	return nil
}

func (p *Prober) record(id string, began time.Time, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.targets[id]
	if t == nil || began.Before(t.probedAt) {
		return
	}
	if t.probedAt, t.err = began, err; err == nil {
		t.failingSince, t.beatsUnreached = time.Time{}, 0
	} else if t.listening && t.failingSince.IsZero() {
		t.failingSince = began
	}
}

// Wait returns when the probes that Update started have ended.
func (p *Prober) Wait() { p.running.Wait() }

// Unreachable returns the address of a responsive member whose probes of id keep failing, and why.
func (v *View) Unreachable(id string) (from, reason string) {
	for _, m := range v.Members {
		if !m.Overdue() && m.Unreached[id] != "" {
			return m.Address, m.Unreached[id]
		}
	}
	return "", ""
}
