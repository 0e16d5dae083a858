package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/httpapi"
)

// HTTP is a process that serves until it is told to stop.
type HTTP struct {
	Server   *http.Server
	Listener net.Listener
	Logger   *slog.Logger
	Shutdown *Shutdown
	// DrainDelay is how long /readyz fails before the listener closes.
	DrainDelay time.Duration
	Stopping   Stopping
	// Parts run beside the server until it stops.
	Parts []func(ctx context.Context) error
	// Leave hands shards to other writers while requests are still served; nil: nothing.
	Leave func(ctx context.Context)
	// Flush publishes what requests wait for, while they drain; nil: nothing.
	Flush func(ctx context.Context) error
	// Finish comes last, when no request and no part is left; nil: nothing.
	Finish func(ctx context.Context) error
}

// Stopping tells those who serve that the process is on its way out.
type Stopping struct {
	Unready chan struct{} // closed: /readyz fails
	Drains  chan struct{} // closed: what never ends by itself ends now
}

// NewStopping returns the signals of a process that is not stopping.
func NewStopping() Stopping { return Stopping{make(chan struct{}), make(chan struct{})} }

// Readiness answers /readyz on the way out, and leaves the rest to the routes.
func (s Stopping) Readiness(routes http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-s.Unready:
			if r.URL.Path == "/readyz" {
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(http.StatusServiceUnavailable)
				_, _ = io.WriteString(w, `{"status":503,"code":"not-ready","title":"not ready","detail":"the process is stopping"}`+"\n")
				return
			}
		default:
		}
		routes.ServeHTTP(w, r)
	})
}

// Run serves until ctx ends or a part fails, then stops in order: not ready, no more
// requests, no more parts, then what finish does. All of that, and the closing of what was
// opened, has --shutdown-timeout (wayout.go).
func (h *HTTP) Run(ctx context.Context) error {
	h.Shutdown.Step("serving")
	g, running := errgroup.WithContext(ctx)
	g.Go(func() error {
		if err := h.Server.Serve(h.Listener); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("serve HTTP: %w", err)
		}
		return nil
	})
	var own sync.WaitGroup
	parting, part := context.WithCancel(context.WithoutCancel(ctx))
	defer part()
	for _, run := range h.Parts {
		own.Add(1)
		g.Go(func() error {
			defer own.Done()
			return run(parting)
		})
	}
	g.Go(func() error {
		<-running.Done()
		return h.stop(ctx, func() func() { part(); return own.Wait })
	})
	return g.Wait()
}

// stop is the way out. A crash in it loses nothing: the next start goes on from the disk.
func (h *HTTP) stop(ctx context.Context, endParts func() (wait func())) error {
	out := h.Shutdown
	bound, cancel := context.WithDeadline(context.WithoutCancel(ctx), out.Begin())
	defer cancel()
	close(h.Stopping.Unready)
	h.Logger.Info("stopping", "drain_delay", h.DrainDelay, "at_most", out.limit)
	noticed := time.After(h.DrainDelay)
	if h.Leave != nil {
		out.Step("handing shards to other writers")
		h.Leave(bound)
	}
	if ctx.Err() != nil && h.DrainDelay > 0 { // asked to: others have to notice. A fault has no time for that.
		select {
		case <-noticed:
		case <-bound.Done():
		}
	}
	close(h.Stopping.Drains)
	out.Step("waiting for requests in flight")
	wait := endParts() // they drain beside the server
	err := out.leave(h.drain(bound, h.Server))
	out.Step("waiting for background tasks")
	wait() // after it nobody opens another writer
	if h.Finish != nil {
		out.Step("publishing pending rows and releasing leases")
		err = errors.Join(err, out.leave(h.Finish(bound)))
	}
	return err
}

// DrainTime is how long requests may go on once no new ones are taken.
const DrainTime = 10 * time.Second

// drain lets requests finish for a while, then cuts them: clients that only hold
// a connection must not hold up the publish. Appends that wait for a shared acknowledgement get it, since
// the writer flushes meanwhile. It takes half of what is left at most: what comes after it
// gives up leases, and has to find time for that beside a bucket that hangs.
func (h *HTTP) drain(ctx context.Context, server *http.Server) error {
	most := DrainTime
	if by, bounded := ctx.Deadline(); bounded {
		most = min(most, time.Until(by)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	var g errgroup.Group
	g.Go(func() error {
		if h.Flush != nil {
			_ = h.Flush(ctx) // what it could not do, finish does or reports
		}
		return nil
	})
	g.Go(func() error {
		defer cancel() // nobody waits for the flush any more: finish publishes, shard by shard
		if err := server.Shutdown(ctx); err != nil {
			return httpapi.Close(server)
		}
		return nil
	})
	return g.Wait()
}
