package postgres

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
)

// slowestUpload is the rate, in bytes per second, at which a request is assumed to reach the server.
const slowestUpload = 256 << 10

// link tracks how long one connection has waited for the server. It covers all its sockets:
// one per host that the login tries, and that of a cancel request.
type link struct {
	closed  context.Context
	close   context.CancelFunc
	backend atomic.Pointer[backend] // nil during the login
	dialer  *dialer

	mu        sync.Mutex
	timer     *time.Timer   // reports the link to the watchdog
	pending   int           // dials, reads and writes
	since     time.Time     // the latest progress
	patience  time.Duration // from then until it is overdue
	sent      int           // bytes of the latest request
	responded bool          // to that request
}

// backend is the server process of a connection. What the role may not look up is zero.
type backend struct {
	serverRun
	standby bool
}

func backendOf(c *pgx.Conn) *backend {
	return &backend{*serverOf(c), c.PgConn().ParameterStatus("in_hot_standby") == "on"}
}

// replacedBy reports whether another primary has taken over. Several standbys can serve at once.
func (b *backend) replacedBy(current *backend) bool {
	known := b.session != "" && current.session != ""
	return known && !b.standby && !current.standby && b.session != current.session
}

// attachLink changes the configuration of one connection. It calls overdue after each wait of suspectAfter.
func attachLink(login *pgx.ConnConfig, dialer *dialer, overdue func(*link)) {
	l, dial := &link{dialer: dialer}, login.DialFunc
	l.closed, l.close = context.WithCancel(context.Background())
	l.timer = time.AfterFunc(suspectAfter, func() { overdue(l) })
	login.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if l.closed.Err() != nil {
			return nil, errSilent
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(l.closed, cancel)()
		l.begin(0)
		c, err := dial(ctx, network, address)
		l.end(0)
		if err != nil && l.closed.Err() != nil {
			return nil, errSilent
		}
		if timed, ok := c.(*timedConn); ok {
			timed.link = l
			if l.backend.Load() == nil {
				timed.next = login.ConnectTimeout + loginMargin
			}
			context.AfterFunc(l.closed, timed.expire)
		}
		return c, err
	}
}

// begin precedes a call that may block. Like end, it does nothing on a nil link.
func (l *link) begin(sending int) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if sending > 0 && l.responded && l.pending == 0 {
		l.sent, l.responded = 0, false
	}
	l.sent += sending
	l.pending++
	l.restartTimer()
}

func (l *link) end(received int) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.responded = l.responded || received > 0
	l.pending--
	l.restartTimer()
}

// restartTimer needs l.mu.
func (l *link) restartTimer() {
	if l.pending == 0 {
		l.timer.Stop()
		return
	}
	l.since = time.Now()
	l.patience = l.dialer.extend(suspectAfter, 1)
	l.timer.Reset(l.patience)
}

// linkWait is one uninterrupted wait of a link.
type linkWait struct {
	link        *link
	since       time.Time
	deliveredBy time.Time // the request has arrived by then, even over a slow network
}

func (l *link) wait() (w linkWait, overdue bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w = linkWait{l, l.since, l.since.Add(time.Second / slowestUpload * time.Duration(l.sent))}
	return w, l.pending > 0 && time.Since(l.since) >= l.patience && l.closed.Err() == nil
}

// abort closes the link, unless it has made progress meanwhile.
func (w linkWait) abort() {
	if now, overdue := w.link.wait(); overdue && now.since.Equal(w.since) {
		w.link.close()
	}
}
