package relay

import (
	"context"
	"crypto/x509"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/segment"
)

const (
	// ownerWait is how long a new connection waits for a reachable owner. It covers most planned moves.
	ownerWait = 500 * time.Millisecond
	// fallbackLife limits a connection that is served without the owner, which another entry may reach.
	fallbackLife = 5 * time.Second
	// refusedLife replaces it if the owner is running and refuses this entry, so that waiting is of no use.
	refusedLife = time.Second
	// setupTime is how long a connection stays open despite a move. Clients mistake a close during
	// their first requests for wrong TLS or SASL settings.
	setupTime = 500 * time.Millisecond
	// moveDrain is how long a healthy former owner gets for its remaining responses.
	moveDrain = 10 * time.Second
)

// Path is where one connection to a shard's port is served. It never changes: when it is out of
// date, the connection closes.
type Path struct {
	router *Router
	watch  *ownerWatch
	owner  net.Conn // nil if this writer serves the client
	peer   Peer

	valid  context.Context
	expire context.CancelFunc

	opened      time.Time
	rehomeDelay time.Duration
}

// Route finds the shard's owner, and greets it if it is another writer. Without a reachable owner,
// this writer serves the client for a while, which gives it retriable errors and fresh metadata.
// The caller must not respond to the client earlier, and must close the path.
func (r *Router) Route(ctx context.Context, view View, client netip.AddrPort) *Path {
	waiting, cancel := context.WithTimeout(ctx, ownerWait)
	defer cancel()
	for {
		w := r.watches.join(r.watches.current(ctx, segment.Shard(view.Shard)))
		if w.local {
			return r.newPath(w, w.moved)
		}
		path, outage := r.pathToOwner(ctx, w, r.greetingFor(w.ownership, view, client))
		if path != nil {
			return path
		}
		select {
		case <-outage.Done():
		case <-waiting.Done():
		}
		if outage.Err() == nil || ctx.Err() != nil {
			path = r.newPath(w, outage)
			time.AfterFunc(r.fallbackLifeFor(w.address), path.expire)
			return path
		}
		r.watches.leave(w)
	}
}

func (r *Router) fallbackLifeFor(owner string) time.Duration {
	if r.failures.refuses(owner) {
		return refusedLife
	}
	return fallbackLife
}

func (r *Router) greetingFor(o ownership, view View, client netip.AddrPort) greeting {
	return greeting{
		Version: greetingVersion, Deployment: r.opts.DeploymentID, Epoch: o.chain.Epoch, Shard: view.Shard, Owner: o.address,
		Zone: r.opts.Zone, Host: view.Host, Port: view.Port, Ports: view.Shards, Pointers: r.opts.Links.AcceptsPointers(),
		Client: client, Secure: r.opts.Secure,
	}
}

// pathToOwner returns either a path, or a context that ends when another attempt may succeed.
func (r *Router) pathToOwner(ctx context.Context, w *ownerWatch, g greeting) (*Path, context.Context) {
	if outage := w.currentOutage(); outage != nil {
		return nil, outage
	}
	ctx, cancel := endWithEither(ctx, w.moved)
	defer cancel()
	owner, peer, err := r.openHop(ctx, g)
	r.failures.note(g.Owner, err)
	if err != nil {
		return nil, w.beginOutage(func(ctx context.Context) bool { return r.accepts(ctx, g) })
	}
	path := r.newPath(w, w.moved)
	path.owner, path.peer = owner, peer
	return path, nil
}

// accepts probes with a whole greeting, because an owner that responds may still refuse it.
func (r *Router) accepts(ctx context.Context, g greeting) bool {
	owner, _, err := r.openHop(ctx, g)
	r.failures.note(g.Owner, err)
	if err == nil {
		_ = owner.Close()
	}
	return err == nil
}

// newPath takes over the caller's use of w. The path expires with until, but not within setupTime.
func (r *Router) newPath(w *ownerWatch, until context.Context) *Path {
	path := &Path{router: r, watch: w, opened: time.Now(), rehomeDelay: settleTime + rand.N(settleTime)}
	path.valid, path.expire = context.WithCancel(context.Background())
	expireAfter := path.opened.Add(setupTime)
	unwatch := context.AfterFunc(until, func() {
		_ = wakeup.Sleep(path.valid, time.Until(expireAfter)) // it fails if the path has already expired
		path.expire()
	})
	context.AfterFunc(path.valid, func() { unwatch() })
	return path
}

// Local reports whether this writer serves the client. Otherwise the caller must call Carry.
func (p *Path) Local() bool { return p.owner == nil }

// Valid ends when the connection must close, after the responses to the requests already read.
func (p *Path) Valid() context.Context { return p.valid }

// Carry relays between the client and the owner until either closes, the path expires or ctx ends.
// After stopping ends, it only delivers the remaining responses. chain is from the client's TLS handshake.
func (p *Path) Carry(ctx, stopping context.Context, client net.Conn, chain []*x509.Certificate) error {
	ctx, abort := endWithEither(ctx, p.watch.failed)
	var silence sync.WaitGroup
	defer silence.Wait()
	defer abort()
	keepAlive(p.owner, silenceEvery)
	silence.Go(func() { awaitSilence(ctx, p.owner); abort() })
	stopping, stop := endWithEither(stopping, p.valid)
	defer stop()
	defer context.AfterFunc(p.valid, func() { time.AfterFunc(moveDrain, abort) })()
	defer context.AfterFunc(ctx, func() { closeSocket(p.owner) })()
	if err := writeChain(p.owner, chain); err != nil {
		return err
	}
	return p.router.opts.Links.Carry(ctx, stopping, client, p.owner, p.peer)
}

// Close ends the hop, if there is one. It must be called exactly once.
func (p *Path) Close() {
	p.expire()
	if p.owner != nil {
		closeSocket(p.owner)
	}
	p.router.watches.leave(p.watch)
}

func endWithEither(ctx, other context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	unwatch := context.AfterFunc(other, cancel)
	return ctx, func() { unwatch(); cancel() }
}
