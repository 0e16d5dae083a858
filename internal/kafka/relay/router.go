package relay

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/strandline/strandline/segment"
)

// Deployment is what a writer knows about the others. Its methods are polled, so they must return
// promptly, and with the last known state during a catalog outage. Addresses have no final slash.
type Deployment interface {
	ShardCount() int
	// ShardOwner returns who serves a shard: this writer, the one at an address, or neither.
	ShardOwner(ctx context.Context, shard segment.Shard) (_ segment.Epoch, address string, local bool)
	// OwnerFailed reports whether a present or former owner is dead or frozen. unlisted is how long
	// ShardOwner has not returned it.
	OwnerFailed(ctx context.Context, c segment.Chain, address string, unlisted time.Duration) bool
	// IsWriter reports whether the server at an address may vouch for clients.
	IsWriter(ctx context.Context, address string) bool
}

// RouterOptions configure a Router.
type RouterOptions struct {
	Deployment   Deployment
	DeploymentID string
	Links        *Links
	Logger       *slog.Logger // may be nil
	// Address is the URL that this writer advertises.
	Address string
	Zone    string
	// LastArrival, if set, returns when a writer last started or returned. With a Zone, clients then
	// reconnect once, which returns them to their own zone's entry.
	LastArrival func() time.Time
	// Ports is the number of shards that have an entry port on this writer. It is 0 without an entry.
	Ports int
	// Secure means that this writer's listeners use TLS.
	Secure bool

	// Dial and TLS open hops, and Transport fetches greetings.
	Dial      func(ctx context.Context, network, address string) (net.Conn, error)
	TLS       *tls.Config
	Transport http.RoundTripper
	// CheckPlain, if set, can refuse a hop without TLS to a host.
	CheckPlain func(host string) error
}

// Router connects the clients of entry ports to their shards' owners. Each writer with a Kafka
// listener has one, for both ends of the hop. It is safe for concurrent use.
type Router struct {
	opts     RouterOptions
	started  time.Time
	watches  watches
	tickets  tickets
	inbox    *inbox
	failures hopFailures
}

// NewRouter returns a router. The writer must serve its Handler and its Listener.
func NewRouter(o RouterOptions) *Router {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.Address = strings.TrimSuffix(o.Address, "/")
	return &Router{
		opts:     o,
		started:  time.Now(),
		watches:  watches{deployment: o.Deployment, byOwner: map[ownership]*ownerWatch{}},
		inbox:    newInbox(),
		failures: hopFailures{log: o.Logger, counts: map[HopFailure]int64{}, byOwner: map[string]*failingOwner{}},
	}
}

// Links returns the links that carry this writer's hops.
func (r *Router) Links() *Links { return r.opts.Links }

// Handler serves the hop's two private routes, and passes other requests to next. They take no
// token, because no token is enough to vouch for a client.
func (r *Router) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		switch req.URL.Path {
		case upgradePath:
			limitRequest(w)
			r.serveUpgrade(w, req)
		case greetingPath:
			limitRequest(w)
			r.serveGreeting(w, req)
		default:
			next.ServeHTTP(w, req)
		}
	})
}

// limitRequest keeps a stalled caller from holding its connection. An upgrade clears the deadlines.
func limitRequest(w http.ResponseWriter) {
	control := http.NewResponseController(w)
	deadline := time.Now().Add(greetingTime)
	_, _ = control.SetReadDeadline(deadline), control.SetWriteDeadline(deadline) // they fail only on a closed connection
}
