package isolation

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
)

const (
	// contactLife is how long a writer counts as having the catalog after a heartbeat.
	contactLife = 3 * time.Second
	// checkEvery is the interval of the checks, and the time limit of each.
	checkEvery = time.Second
	// confirmations is the number of consecutive checks that isolate a writer. They outlast the usual
	// difference between two writers' reconnects after a common outage, and end before its shards move.
	confirmations = 6
)

// ErrIsolated is the cause with which the context of Serving ends.
var ErrIsolated = errors.New("this writer cannot reach the catalog or the bucket, but other writers can; send the request to another writer")

// Contact is what a writer knows after a successful heartbeat.
type Contact struct {
	// Peers are the addresses of the other writers.
	Peers []string
	// NeedsCatalog reports whether the writer can serve none of its shards without the catalog.
	NeedsCatalog func() bool
	// Replaced means that the writer has just lost its last shard for lack of the bucket. It is isolated
	// until its next heartbeat, which ends the requests that are waiting for the bucket.
	Replaced bool
}

// Monitor decides whether one process is isolated. It is safe for concurrent use. A nil Monitor is
// never isolated.
type Monitor struct {
	peerHasCatalog func(ctx context.Context, address string) bool
	log            *slog.Logger

	mu        sync.Mutex
	contact   Contact
	contactAt time.Time
	slack     time.Duration
	confirmed int // consecutive checks since contactAt that found a peer with the catalog
	serving   context.Context
	isolate   context.CancelCauseFunc
}

// NewMonitor returns a monitor. peerHasCatalog returns the result of HasCatalog at another writer.
func NewMonitor(peerHasCatalog func(ctx context.Context, address string) bool, log *slog.Logger) *Monitor {
	m := &Monitor{peerHasCatalog: peerHasCatalog, log: log}
	m.serving, m.isolate = context.WithCancelCause(context.Background())
	return m
}

// NoteContact records a successful heartbeat, which ends an isolation.
func (m *Monitor) NoteContact(c Contact) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.contact, m.contactAt, m.confirmed = c, time.Now(), 0
	if c.Replaced {
		m.isolate(ErrIsolated)
		m.log.Warn("this writer cannot reach the bucket, so other writers have taken its shards and it disconnects its clients; check its connection to the store")
		return
	}
	if m.serving.Err() != nil {
		m.serving, m.isolate = context.WithCancelCause(context.Background())
		m.log.Info("this writer accepts clients again")
	}
}

// NoteSlack records how much longer than usual this writer's heartbeats may take.
func (m *Monitor) NoteSlack(slack time.Duration) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.slack = slack
}

// HasCatalog reports whether a heartbeat has succeeded recently.
func (m *Monitor) HasCatalog() bool {
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.contactAt) < contactLife
}

// HasPeer reports whether the last successful heartbeat found another writer at an address without a final slash.
func (m *Monitor) HasPeer(address string) bool {
	if m == nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.contact.Peers, func(peer string) bool { return strings.TrimSuffix(peer, "/") == address })
}

// Serving returns a context that ends when the writer becomes isolated, or has ended if it is.
func (m *Monitor) Serving() context.Context {
	if m == nil {
		return context.Background()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.serving
}

// Run makes the checks until ctx ends, and returns nil. It sends no request while heartbeats succeed.
func (m *Monitor) Run(ctx context.Context) error {
	if m == nil {
		return nil
	}
	wakeup.Poll{Every: checkEvery, AtOnce: true, FixedRate: true}.Repeat(ctx, func() { m.check(ctx) })
	return nil
}

func (m *Monitor) check(ctx context.Context) {
	m.mu.Lock()
	contact, at, life := m.contact, m.contactAt, contactLife+m.slack
	m.mu.Unlock()
	if at.IsZero() || time.Since(at) < life || m.Serving().Err() != nil {
		return
	}
	betterElsewhere := contact.NeedsCatalog() && m.anyHasCatalog(ctx, contact.Peers)

	m.mu.Lock()
	defer m.mu.Unlock()
	if !betterElsewhere || !m.contactAt.Equal(at) {
		m.confirmed = 0
		return
	}
	if m.confirmed++; m.confirmed == confirmations {
		m.isolate(ErrIsolated)
		m.log.WarnContext(ctx, "this writer cannot reach the catalog, but other writers can, so it sends its clients to them; check its connection to the database")
	}
}

func (m *Monitor) anyHasCatalog(ctx context.Context, peers []string) bool {
	ctx, cancel := context.WithTimeout(ctx, checkEvery)
	defer cancel()
	var found atomic.Bool
	var probes sync.WaitGroup
	for _, address := range peers {
		probes.Go(func() {
			if m.peerHasCatalog(ctx, address) {
				found.Store(true)
			}
		})
	}
	probes.Wait()
	return found.Load()
}
