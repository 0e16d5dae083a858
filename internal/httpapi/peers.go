package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

const (
	// holdTime is how long requests wait for a shard without a reachable owner. It covers a planned
	// move or a reshard. After it, requests fail at once, so that they do not pile up in an outage.
	holdTime = 8 * time.Second
	holdPoll = 50 * time.Millisecond
	// ownerTTL is how long an owner's address is used without checking the catalog.
	ownerTTL = time.Second
	// maxForwards is separate from MaxRequests, so that a stalled peer does not block local shards.
	maxForwards = 2048
)

// PeerCatalog names the owners of shards.
type PeerCatalog interface {
	Chains(ctx context.Context) ([]catalog.ChainRow, error)
	Now(ctx context.Context) (time.Time, error)
}

// Peers delivers requests to their shard's owner. A writer process has one for all its Handlers.
type Peers struct {
	catalog      PeerCatalog
	transport    http.RoundTripper
	places       chan struct{}
	sharedPlaces chan struct{}          // for ack=shared appends; see sharedLimit
	current      atomic.Pointer[server] // of the newest epoch

	owners atomic.Pointer[ownerTable]

	mu      sync.Mutex
	lookup  *lookup // in flight, or nil
	outages map[segment.Chain]outage
	states  map[string]*peerState // by address
}

// ownerTable has the address of each open chain's owner, or "" if no lease is valid.
type ownerTable struct {
	addresses map[segment.Chain]string
	embedded  map[segment.Chain]bool // the lease is valid, but its holder has no address
	overdue   map[string]bool        // by address: automatic writers that have missed heartbeats
	read      time.Time
	failed    bool // the last lookup failed at read, and the rest is older
}

// outage is a series of failed deliveries to one owner.
type outage struct {
	owner       string
	first, last time.Time
}

// NewPeers returns Peers that send through transport, which must add no authority of its own.
func NewPeers(cat PeerCatalog, transport http.RoundTripper) *Peers {
	return &Peers{
		catalog: cat, transport: transport, places: make(chan struct{}, maxForwards), sharedPlaces: make(chan struct{}, maxForwards),
		outages: map[segment.Chain]outage{}, states: map[string]*peerState{},
	}
}

func (p *Peers) readOwners(ctx context.Context) (map[segment.Chain]string, []catalog.ChainRow, error) {
	rows, err := p.catalog.Chains(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("look up the shards' owners: %w", err)
	}
	now, err := p.catalog.Now(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("look up the shards' owners: %w", err)
	}
	addresses := map[segment.Chain]string{}
	for i := range rows {
		switch row := &rows[i]; {
		case row.Closed:
		case now.Before(row.LeaseEnd):
			addresses[row.Chain] = strings.TrimSuffix(row.Address, "/")
		default:
			addresses[row.Chain] = ""
		}
	}
	return addresses, rows, nil
}

// addressIn finds this writer's address among the owners.
func (s *server) addressIn(owners map[segment.Chain]string) string {
	for c, address := range owners {
		if address != "" && s.Tail.owner(c) != nil {
			return address
		}
	}
	return ""
}

// delivery is one request on its way to a shard's owner.
type delivery struct {
	chain  func(*server) segment.Chain
	local  func(*server) error
	remote func(ctx context.Context, owner string) error
	// repeatable allows sending it again after a lost response.
	repeatable bool
	// fallback tries local when there is no reachable owner; catalog and bucket may be enough.
	fallback bool
	// redirectable allows a 421 as a last resort.
	redirectable bool
}

// unapplied reports whether a request had no effect and may succeed at the shard's next owner.
func unapplied(err error) bool {
	var over *localtier.EpochError
	//nolint:errorlint // a wrapped ErrClosed can follow a write
	return err == localtier.ErrClosed || errors.Is(err, localtier.ErrNotOwner) || errors.As(err, &over)
}

// deliver runs a request here or at its owner, and retries while the shard moves.
func (p *Peers) deliver(ctx context.Context, d delivery) error {
	began := time.Now()
	var unanswered error // of an attempt that may have been applied
	for maxAge := ownerTTL; ; maxAge = holdPoll {
		s := p.current.Load()
		c := d.chain(s)
		owner, err := p.attempt(ctx, s, d, maxAge)
		var failed *peerError
		if !unapplied(err) && (!errors.As(err, &failed) || !failed.retryable(d)) {
			p.mu.Lock()
			delete(p.outages, c)
			p.mu.Unlock()
			return err
		}
		if failed != nil && failed.sent {
			unanswered = failed
		}
		waited := !p.holds(c, owner) || time.Since(began) > 2*holdTime
		if d.redirectable && failed != nil && !failed.sent && p.onlyClientsReach(ctx, owner, waited) {
			failed.redirect = true
			return failed
		}
		if waited || sleep(ctx, holdPoll) != nil {
			if errors.Is(err, localtier.ErrNotOwner) {
				err = p.unserved(c, owner)
			}
			return cmp.Or(unanswered, err)
		}
	}
}

func (p *Peers) unserved(c segment.Chain, owner string) error {
	cause := fmt.Errorf("no writer is serving shard %d", c.Shard)
	if table := p.owners.Load(); table != nil && table.embedded[c] {
		cause = fmt.Errorf("%w over HTTP: its owner has no address, so it is probably a program that embeds Strandline; use that program or stop it", cause)
	}
	return &peerError{owner: owner, cause: cause}
}

func (p *Peers) attempt(ctx context.Context, s *server, d delivery, maxAge time.Duration) (owner string, err error) {
	c := d.chain(s)
	if s.serves(ctx, c) || uint32(c.Shard) >= s.Shards || c.Epoch < s.Epoch {
		// A replaced owner can learn of its successor before it stops.
		if err := d.local(s); !errors.Is(err, localtier.ErrNotOwner) {
			return "", err
		}
	}
	if owner, err = p.owner(ctx, c, maxAge); err != nil {
		return "", err
	}
	switch {
	case owner == "":
		err = localtier.ErrNotOwner
	case p.silent(ctx, owner):
		err = &peerError{owner: owner, cause: errOwnerSilent}
	default:
		watched, stop := p.whileOwner(ctx, c, owner)
		defer stop()
		err = d.remote(watched, owner)
	}
	var failed *peerError
	if !d.fallback || owner != "" && (!errors.As(err, &failed) || failed.sent && !d.repeatable) {
		return owner, err
	}
	if now, lookupErr := p.owner(ctx, c, 0); lookupErr != nil || now != owner && now != "" || p.superseded(c) {
		return owner, localtier.ErrNotOwner
	}
	if localErr := d.local(s); !unapplied(localErr) {
		return owner, localErr
	}
	return owner, err
}

// serves reports whether this writer has a chain and has not released it at the end of its epoch.
func (s *server) serves(ctx context.Context, c segment.Chain) bool {
	if s.Tail.owner(c) == nil {
		return false
	}
	_, _, err := s.Writer.LocalShard(ctx, c.Shard)
	return !unapplied(err)
}

// superseded reports whether a later epoch has writers, whose rows a read of c's epoch would miss.
func (p *Peers) superseded(c segment.Chain) bool {
	for other, address := range p.owners.Load().addresses {
		if other.Epoch > c.Epoch && address != "" {
			return true
		}
	}
	return false
}

// holds records a failed delivery and reports whether to keep waiting.
func (p *Peers) holds(c segment.Chain, owner string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	o, now := p.outages[c], time.Now()
	if o.owner != owner || now.Sub(o.last) > holdTime {
		o = outage{owner: owner, first: now}
	}
	o.last = now
	p.outages[c] = o
	return now.Sub(o.first) < holdTime
}

var errOwnerReplaced = errors.New("the shard has a new owner")

// whileOwner returns a context that ends a while after the chain has moved on, or when its owner
// is silent, so that a frozen owner does not keep requests. A healthy one has responded by then.
func (p *Peers) whileOwner(ctx context.Context, c segment.Chain, owner string) (_ context.Context, stop func()) {
	const checks = 3
	ctx, cancel := context.WithCancelCause(ctx)
	watch := time.AfterFunc(ownerTTL, func() {
		for replaced := 0; replaced < checks && sleep(ctx, ownerTTL) == nil; {
			if now, err := p.owner(ctx, c, ownerTTL); err == nil && now != owner {
				replaced++
			}
			if p.silent(ctx, owner) {
				cancel(errOwnerSilent)
			}
		}
		cancel(errOwnerReplaced)
	})
	return ctx, func() { watch.Stop(); cancel(nil) }
}
