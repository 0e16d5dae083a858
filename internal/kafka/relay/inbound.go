package relay

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/strandline/strandline/segment"
)

// keepAliveEvery closes the idle hops of an entry whose host has vanished within 20 seconds.
const keepAliveEvery = 5 * time.Second

// Inbound is the owner's end of a hop that a writer has vouched for. The entry is waiting for Answer.
type Inbound struct {
	net.Conn
	router   *Router
	entry    string
	greeting *greeting
}

// RemoteAddr returns the address of the client, not that of the entry.
func (in *Inbound) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(in.greeting.Client) }

// View returns how the client sees the deployment.
func (in *Inbound) View() View { return in.greeting.view() }

// Path returns the connection's path, which is local. The caller must close it.
func (in *Inbound) Path() *Path {
	chain := segment.Chain{Epoch: in.greeting.Epoch, Shard: segment.Shard(in.greeting.Shard)}
	w := in.router.watches.join(ownership{chain: chain, local: true})
	return in.router.newPath(w, w.moved)
}

// Answer lets the entry respond to its client, and waits for the client's certificates, which are
// not yet verified. If ctx ends first, it closes the connection.
func (in *Inbound) Answer(ctx context.Context) (*Link, []*x509.Certificate, error) {
	defer context.AfterFunc(ctx, func() { _ = in.Close() })()
	o := &in.router.opts
	_, err := fmt.Fprintf(in.Conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n%s: %s\r\n%s: %t\r\n\r\n",
		upgradeProtocol, zoneHeader, o.Zone, pointersHeader, o.Links.AcceptsPointers())
	if err != nil {
		return nil, nil, err
	}
	chain, err := readChain(in.Conn)
	if err != nil {
		return nil, nil, err
	}
	return o.Links.Accept(in.Conn, Peer{Address: in.entry, Zone: in.greeting.Zone, Pointers: in.greeting.Pointers}), chain, nil
}

func (r *Router) serveUpgrade(w http.ResponseWriter, req *http.Request) {
	w.Header().Set("Connection", "close")
	if req.Method != http.MethodGet || !strings.EqualFold(req.Header.Get("Upgrade"), upgradeProtocol) {
		http.Error(w, "this route is for other writers; a proxy between them must pass HTTP upgrades", http.StatusBadRequest)
		return
	}
	entry := req.Header.Get(entryHeader)
	g, err := r.verifyTicket(req.Context(), entry, req.Header.Get(ticketHeader))
	if errors.Is(err, errGreetingVersion) {
		http.Error(w, err.Error(), http.StatusNotImplemented)
		return
	}
	if errors.Is(err, errNotWriter) {
		w.Header().Set(unknownEntryHeader, "true")
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusForbidden)
		return
	}
	if now := r.watches.lookUp(req.Context(), segment.Shard(g.Shard)); !now.local || now.chain.Epoch != g.Epoch {
		http.Error(w, errNotOwner.Error(), http.StatusMisdirectedRequest)
		return
	}
	// Nothing is buffered, because the entry waits for the answer.
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	keepAlive(conn, keepAliveEvery)
	r.inbox.deliver(&Inbound{Conn: conn, router: r, entry: entry, greeting: g})
}

// Listener returns the hops from other writers, each as an *Inbound. The HTTP server no longer
// tracks them, so the caller must drain and close them at shutdown.
func (r *Router) Listener() net.Listener { return r.inbox }

// inbox passes connections from HTTP handlers to an accept loop.
type inbox struct {
	arrivals chan *Inbound
	open     context.Context
	stop     context.CancelFunc
}

func newInbox() *inbox {
	l := &inbox{arrivals: make(chan *Inbound)}
	l.open, l.stop = context.WithCancel(context.Background())
	return l
}

func (l *inbox) deliver(in *Inbound) {
	select {
	case l.arrivals <- in:
	case <-l.open.Done():
		_ = in.Close()
	}
}

func (l *inbox) Accept() (net.Conn, error) {
	select {
	case in := <-l.arrivals:
		return in, nil
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

func (l *inbox) Close() error {
	l.stop()
	return nil
}

// Addr is unspecified, because the port belongs to the HTTP server.
func (l *inbox) Addr() net.Addr { return new(net.TCPAddr) }
