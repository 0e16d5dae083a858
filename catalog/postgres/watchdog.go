package postgres

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

const (
	// suspectAfter is how long a connection waits before the watchdog looks for the cause.
	suspectAfter = 750 * time.Millisecond
	// probeInterval spaces the checks, and the attempts to connect for them.
	probeInterval = 250 * time.Millisecond
	// checksPerProbe limits the use of one probe, because only a new one finds a new primary.
	checksPerProbe = 6
	checkTimeout   = 2 * time.Second
)

// watchdog tells a dead connection from a slow statement, which no timeout can. While a connection
// is overdue, it opens another one, the probe, and asks the server:
//
//	another primary responds                     close the connection
//	a later login has overtaken this one         close the connection
//	the backend is gone, or waits for us         close the connection
//	the backend waits for a dead client's lock   end that client's session (abandoned.go)
//	anything else, or no response                keep waiting
//
// Closing sends no cancel request, so a commit keeps waiting for the standby.
type watchdog struct {
	config    *pgxpool.Config // for probes, which are not watched
	dialer    *dialer
	logger    *slog.Logger
	preferred atomic.Pointer[endpoint] // where the latest probe connected
	endedAt   time.Time                // when it last ended an abandoned session; only run uses it

	ctx    context.Context
	cancel context.CancelFunc
	done   sync.WaitGroup

	mu       sync.Mutex
	suspects map[*link]struct{} // nil unless run is running
}

// newWatchdog watches the connections that are made with config. It does nothing until one is overdue.
func newWatchdog(config *pgxpool.Config, dialer *dialer, logger *slog.Logger) *watchdog {
	w := &watchdog{config: config.Copy(), dialer: dialer, logger: logger}
	w.ctx, w.cancel = context.WithCancel(context.Background())
	config.BeforeConnect = func(ctx context.Context, login *pgx.ConnConfig) error {
		if err := w.config.BeforeConnect(ctx, login); err != nil {
			return err
		}
		if e := w.preferred.Load(); e != nil {
			e.tryFirst(login)
		}
		login.ConnectTimeout = dialer.watchedLoginTimeout()
		attachLink(login, dialer, w.suspect)
		return nil
	}
	config.AfterConnect = func(ctx context.Context, c *pgx.Conn) error {
		if err := w.config.AfterConnect(ctx, c); err != nil {
			return err
		}
		socketOf(c).link.backend.Store(backendOf(c))
		socketOf(c).established.Store(true)
		return nil
	}
	return w
}

func (w *watchdog) stop() {
	w.mu.Lock()
	w.cancel()
	w.mu.Unlock()
	w.done.Wait()
}

func (w *watchdog) suspect(l *link) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ctx.Err() != nil {
		return
	}
	if w.suspects == nil {
		w.suspects = map[*link]struct{}{}
		w.done.Go(w.run)
	}
	w.suspects[l] = struct{}{}
}

// overdue also forgets the links that have made progress.
func (w *watchdog) overdue() (waits []linkWait) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for l := range w.suspects {
		if wait, overdue := l.wait(); overdue {
			waits = append(waits, wait)
		} else {
			delete(w.suspects, l)
		}
	}
	return waits
}

// finish reports whether run must return. The next suspect then starts it again.
func (w *watchdog) finish() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.suspects) > 0 && w.ctx.Err() == nil {
		return false
	}
	w.suspects = nil
	return true
}

func (w *watchdog) run() {
	for !w.finish() {
		p := w.openProbe()
		if p == nil {
			continue
		}
		w.preferred.Store(&p.endpoint)
		err := w.investigate(p)
		p.close()
		if err != nil {
			w.logger.Debug("cannot check why a catalog connection is waiting", "error", err)
			sleep(w.ctx, suspectAfter)
		}
	}
}

func (w *watchdog) investigate(p *probe) error {
	for range checksPerProbe {
		waits := w.overdue()
		if len(waits) == 0 {
			return nil
		}
		if err := w.check(p, waits); err != nil {
			return err
		}
		if !sleep(w.ctx, probeInterval) {
			return nil
		}
	}
	return nil
}

func (w *watchdog) check(p *probe, waits []linkWait) error {
	current, here := backendOf(p.conn), map[int32]linkWait{}
	for _, wait := range waits {
		switch b := wait.link.backend.Load(); {
		case b == nil, b.replacedBy(current):
			if wait.since.Before(p.began) { // otherwise the probe may be the outdated one
				wait.abort()
			}
		case b.pid != 0 && b.session == current.session:
			here[b.pid] = wait
		}
	}
	if len(here) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(w.ctx, w.dialer.extend(checkTimeout, 2*statementTrips))
	defer cancel()
	blocked, err := p.abortSilent(ctx, here)
	if err != nil || !blocked {
		return err
	}
	return w.endAbandoned(ctx, p.conn)
}
