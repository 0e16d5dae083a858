//go:build unix

package cluster

import (
	"net/http"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/strandline/strandline/internal/harness/child"
)

// host is a supervised server with its own disk and network links.
type host struct {
	run                     *run
	name, url, kafkaAddress string
	args                    []string // of a Strandline server
	command                 func() *exec.Cmd
	wipe                    func() error
	catalog                 []*Gate // to each database server, or to this broker's controller
	bucket                  *Gate
	peers                   *Gate       // from the other writers, if the setup has such links
	vanished                atomic.Bool // nothing reports that its process has ended
	impaired                periods     // when an event justifies a failover
	spared                  bool        // no event ends its process, so that a leak can show

	mu    sync.Mutex
	proc  *Process // nil while it is meant to be down
	kills []time.Time
}

func (r *run) openGate(upstream string) *Gate {
	gate, err := OpenGate(upstream)
	r.must(err)
	r.site.closers = append(r.site.closers, gate.Close)
	return gate
}

// start does not wait for the server, because another event may keep it from starting.
func (h *host) start() { h.replace(nil) }

// replace starts a process, unless an event has meanwhile taken the old one down.
func (h *host) replace(old *Process) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.proc != old {
		return
	}
	p, err := launch(h.name, h.run.site.newLog(h.name), h.command())
	h.run.must(err)
	h.run.event("  %s starts, with the log %s", h.name, filepath.Base(p.Log))
	h.supervise(p)
}

// supervise restarts a process that exits. That is a finding, unless it could not reach a server at its start.
func (h *host) supervise(p *Process) {
	h.proc = p
	h.run.following.Go(func() {
		_ = p.Wait(h.run.ctx) // fails only at the end of the run, which the next line handles
		if !child.Pause(h.run.ctx, time.Second) || h.process() != p {
			return
		}
		if p.URL() != "" || p.Code() != exitUnavailable {
			h.run.complain("%v", p.failure())
			h.run.sleep(5 * time.Second)
		}
		h.replace(p)
	})
}

func (h *host) process() *Process {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.proc
}

func (h *host) unsupervise() *Process {
	h.mu.Lock()
	defer h.mu.Unlock()
	p := h.proc
	h.proc = nil
	return p
}

func (h *host) kill() {
	h.run.event("  %s is killed", h.name)
	h.run.must(h.unsupervise().Kill())
	h.mu.Lock()
	defer h.mu.Unlock()
	h.kills = append(h.kills, time.Now())
}

// stop sends SIGTERM, and waits a little longer than the default --shutdown-timeout.
func (h *host) stop() *Process {
	h.run.event("  %s gets SIGTERM", h.name)
	p := h.unsupervise()
	h.run.must(p.Signal(syscall.SIGTERM))
	if !h.run.within(150*time.Second, 100*time.Millisecond, p.Ended) {
		h.run.complain("%s did not stop; its goroutines are in %s", h.name, p.Log)
		h.run.must(p.Signal(syscall.SIGQUIT))
		h.run.sleep(time.Second)
		h.run.must(p.Kill())
	}
	return p
}

func (h *host) startEmpty() {
	h.run.must(h.wipe())
	h.start()
}

// advertised is the writer's address in the catalog.
func (h *host) advertised() string {
	if h.peers == nil {
		return h.url
	}
	return "http://" + h.peers.Address()
}

func (h *host) get(path string) ([]byte, error) {
	return h.run.fetch(callTimeout, http.MethodGet, h.url+path, nil)
}
