package relay

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
)

var (
	errNotWriter  = errors.New("the entry is not a writer of this deployment; check its --advertise, and that it owns a shard or is automatic")
	errPlainEntry = errors.New("the owner uses TLS, but the entry does not; set --tls-cert on every writer")
	errNoTicket   = errors.New("the entry does not know the ticket; its --advertise must reach only that writer")
	errMisrouted  = errors.New("the greeting is for another writer or deployment; each --advertise must reach only its own writer")
)

// tickets holds the greetings of the hops that this entry is opening.
type tickets struct {
	mu      sync.Mutex
	pending map[string]*greeting
}

func (t *tickets) issue(g *greeting) string {
	ticket := rand.Text()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pending == nil {
		t.pending = map[string]*greeting{}
	}
	t.pending[ticket] = g
	return ticket
}

// take returns a ticket's greeting once, and nil afterwards.
func (t *tickets) take(ticket string) *greeting {
	t.mu.Lock()
	defer t.mu.Unlock()
	g := t.pending[ticket]
	delete(t.pending, ticket)
	return g
}

func (r *Router) serveGreeting(w http.ResponseWriter, req *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	g := r.tickets.take(req.Header.Get(ticketHeader))
	if g == nil {
		http.Error(w, "unknown ticket", http.StatusNotFound)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(g) // the owner reports a failure
}

// verifyTicket returns the greeting that a writer vouches for. Both arguments are untrusted.
func (r *Router) verifyTicket(ctx context.Context, entry, ticket string) (*greeting, error) {
	if !r.opts.Deployment.IsWriter(ctx, entry) {
		return nil, errNotWriter
	}
	if r.opts.Secure && !strings.HasPrefix(entry, "https://") {
		return nil, errPlainEntry
	}
	g, err := r.fetchGreeting(ctx, entry, ticket)
	switch {
	case err != nil:
		return nil, err
	case g.Deployment != r.opts.DeploymentID || g.Owner != r.opts.Address:
		return nil, errMisrouted
	case r.opts.Secure && !g.Secure:
		return nil, errPlainEntry
	}
	return g, nil
}

func (r *Router) fetchGreeting(ctx context.Context, entry, ticket string) (*greeting, error) {
	ctx, cancel := context.WithTimeout(ctx, callbackTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, entry+greetingPath, http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Header.Set(ticketHeader, ticket)
	resp, err := r.opts.Transport.RoundTrip(req) // unlike a client, it follows no redirect
	if err != nil {
		return nil, fmt.Errorf("the owner cannot call the entry back: %w; check the entry's --advertise, and the owner's --ca and --client-cert", err)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("status %d: %w", resp.StatusCode, errNoTicket)
	}
	return readGreeting(resp.Body)
}
