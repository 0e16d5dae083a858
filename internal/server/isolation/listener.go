package isolation

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/strandline/strandline/internal/base/wakeup"
)

// reopenEvery is how soon a port opens after an isolation has ended.
const reopenEvery = 50 * time.Millisecond

// Signal is what servers need of a Monitor. See Monitor.Serving.
type Signal func() context.Context

// Never is the Signal of a process that cannot be isolated.
func Never() context.Context { return context.Background() }

// Err returns ErrIsolated while the writer is isolated, and otherwise nil.
func (s Signal) Err() error { return context.Cause(s()) }

// ClosePort returns a listener whose port is closed during an isolation. Clients and load balancers
// then treat the writer like one that has crashed. Accepting and closing each connection is not the
// same: franz-go takes that for a mistake in its TLS settings. Only one goroutine may call Accept.
func ClosePort(l net.Listener, serving Signal, log *slog.Logger) net.Listener {
	p := &port{address: l.Addr(), serving: serving, log: log, socket: l, period: serving()}
	p.open, p.stop = context.WithCancel(context.Background())
	return p
}

type port struct {
	address net.Addr
	serving Signal
	log     *slog.Logger
	open    context.Context // ends with Close
	stop    context.CancelFunc

	mu     sync.Mutex // for Close; only Accept changes the next two
	socket net.Listener
	period context.Context // of serving, in which socket was opened
}

func (p *port) Addr() net.Addr { return p.address }

func (p *port) Accept() (net.Conn, error) {
	for {
		socket := p.socket
		unwatch := context.AfterFunc(p.period, func() { _ = socket.Close() })
		conn, err := socket.Accept()
		if isolated := !unwatch(); err == nil || !isolated {
			return conn, err
		}
		if err := p.awaitReopening(); err != nil {
			return nil, err
		}
	}
}

func (p *port) awaitReopening() error {
	warning := rate.Sometimes{Interval: time.Minute}
	result := net.ErrClosed
	wakeup.Poll{Every: reopenEvery}.Run(p.open, func(context.Context) error {
		period := p.serving()
		if err := period.Err(); err != nil {
			return err
		}
		err := p.reopen(period)
		if err == nil || p.open.Err() != nil {
			result = err
			return wakeup.ErrStop
		}
		warning.Do(func() {
			p.log.Error("cannot listen again after losing the catalog; retrying until the port is free", "address", p.address.String(), "error", err)
		})
		return err
	})
	return result
}

func (p *port) reopen(period context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open.Err() != nil {
		return net.ErrClosed
	}
	socket, err := net.Listen(p.address.Network(), p.address.String())
	if err == nil {
		p.socket, p.period = socket, period
	}
	return err
}

func (p *port) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stop()
	if err := p.socket.Close(); p.period.Err() == nil {
		return err
	}
	return nil // the isolation has closed it
}

// CloseConnections returns a listener whose connections are closed when an isolation begins. It is
// for a server that cannot do that itself.
func CloseConnections(l net.Listener, serving Signal) net.Listener {
	return closingListener{l, serving}
}

type closingListener struct {
	net.Listener
	serving Signal
}

func (l closingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &watchedConn{conn, context.AfterFunc(l.serving(), func() { _ = conn.Close() })}, nil
}

type watchedConn struct {
	net.Conn
	unwatch func() bool
}

func (c *watchedConn) Close() error {
	c.unwatch()
	return c.Conn.Close()
}
