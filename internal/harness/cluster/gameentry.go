//go:build unix

package cluster

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/harness/child"
)

const (
	entryShards = 2 * gameShards // enough for the reshard

	// These are the settings of the chart's readiness probe.
	probePeriod, probeTimeout = time.Second, time.Second
	probeFailures             = 15
)

// entryService models a Kubernetes Service. It sends each new connection to a random ready writer,
// resets it if there is none, and leaves open connections alone.
type entryService struct {
	*run
	address *net.TCPAddr

	readyMu sync.Mutex
	ready   map[*host]*net.TCPAddr
}

func (r *run) reserveEntry() *net.TCPAddr {
	address, err := child.ReserveRange(1 + entryShards)
	r.must(err)
	return address
}

func portAfter(first *net.TCPAddr, n int) string {
	return (&net.TCPAddr{IP: first.IP, Port: first.Port + n}).String()
}

func (r *run) openEntryService() *entryService {
	s := &entryService{run: r, address: r.reserveEntry(), ready: map[*host]*net.TCPAddr{}}
	for n := range 1 + entryShards {
		gate, err := openGateAt(portAfter(s.address, n), func() string { return s.choose(n) })
		r.must(err)
		r.site.closers = append(r.site.closers, gate.Close)
	}
	return s
}

// choose returns the nth port of a ready writer, or "".
func (s *entryService) choose(n int) string {
	s.readyMu.Lock()
	defer s.readyMu.Unlock()
	if len(s.ready) == 0 {
		return ""
	}
	return portAfter(slices.Collect(maps.Values(s.ready))[rand.IntN(len(s.ready))], n)
}

// join makes a writer an endpoint whenever it is ready, and returns the flags that it needs.
func (s *entryService) join(h *host) (flags []string) {
	entry := s.reserveEntry()
	s.following.Go(func() { s.probe(h, entry) })
	return []string{"--kafka-entry", entry.String(), "--kafka-entry-advertise", s.address.String(), "--kafka-entry-shards", fmt.Sprint(entryShards)}
}

func (s *entryService) probe(h *host, entry *net.TCPAddr) {
	failures, due := probeFailures, time.Now()
	for child.Pause(s.ctx, time.Until(due)) {
		due = time.Now().Add(probePeriod)
		if h.process() == nil && !h.vanished.Load() {
			failures = probeFailures // Kubernetes removes a pod that has exited or is terminating
		} else {
			failures++
			if _, err := s.fetch(probeTimeout, http.MethodGet, h.url+"/readyz", nil); err == nil {
				failures = 0
			}
		}
		s.setReady(h, entry, failures < probeFailures)
	}
}

func (s *entryService) setReady(h *host, entry *net.TCPAddr, ready bool) {
	s.readyMu.Lock()
	defer s.readyMu.Unlock()
	switch listed := s.ready[h] != nil; {
	case ready && !listed:
		s.ready[h] = entry
		s.event("  %s joins the Service", h.name)
	case listed && !ready:
		delete(s.ready, h)
		s.event("  %s leaves the Service", h.name)
	}
}

func (g *gameDay) resetPeers(*host) {
	g.repeatStall(func() {
		for _, h := range g.brokers {
			h.peers.Refuse()
			h.peers.Open()
		}
	})
}

func (g *gameDay) stalePeers(h *host) {
	g.must(h.peers.CutOpen())
	g.awaitService()
	g.must(h.peers.ReconnectOpen())
}

func (g *gameDay) cutPeers(h *host) {
	defer g.cutLinks(h.peers)()
	g.sleep(g.scaled(20 * time.Second))
}
