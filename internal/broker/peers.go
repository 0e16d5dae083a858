package broker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/segment"
)

const (
	// HoldTime is how long requests wait for a shard without a reachable owner. It covers a planned
	// move or a reshard. After it, requests fail at once, so that they do not pile up in an outage.
	HoldTime = 8 * time.Second
	holdPoll = 50 * time.Millisecond
	// ownerTTL is how long an owner's address is used without checking the catalog.
	ownerTTL = time.Second
	// replacedGrace is how long a healthy former owner gets to finish a request.
	replacedGrace = 3 * time.Second
	// An owner without a heartbeat for lateAfter may lose its shards at any moment, so requests that
	// wait for it check every latePoll.
	lateAfter = 1500 * time.Millisecond
	latePoll  = 250 * time.Millisecond
)

// peers tracks the other writers.
type peers struct {
	broker  *Broker
	catalog catalog.Catalog
	remote  Remote

	owners atomic.Pointer[ownerTable]

	mu      sync.Mutex
	lookup  *lookup // in flight, or nil
	outages map[segment.Chain]outage
	states  map[string]*peerState // by address
}

// ownerTable has the address of each open chain's owner, or "" if no lease is valid.
type ownerTable struct {
	addresses map[segment.Chain]string
	terms     map[segment.Chain]segment.Term
	holders   map[segment.Chain]string // the addresses in open chains, even if the lease has ended
	members   []string                 // the addresses of automatic writers, when their heartbeats were last read
	embedded  map[segment.Chain]bool   // the lease is valid, but its holder has no address
	silences  map[string]time.Duration // by address: the age of each automatic writer's heartbeat
	evicted   map[string]time.Time     // by address: when a late writer's heartbeat was found deleted
	arrived   time.Time                // see Broker.LastArrival
	read      time.Time
	failed    bool // the last lookup failed at read, and the rest is older
}

// outage is a series of failed deliveries to one owner.
type outage struct {
	owner       string
	first, last time.Time
}

func newPeers(b *Broker) *peers {
	return &peers{broker: b, catalog: b.catalog, remote: b.opts.Remote, outages: map[segment.Chain]outage{}, states: map[string]*peerState{}}
}

func (p *peers) readOwners(ctx context.Context) (map[segment.Chain]string, []catalog.ChainRow, error) {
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
func (b *Broker) addressIn(owners map[segment.Chain]string) string {
	for c, address := range owners {
		if address != "" && b.Owns(c) {
			return address
		}
	}
	return ""
}

func (p *peers) unserved(c segment.Chain, owner string) error {
	cause := fmt.Errorf("no writer is serving shard %d", c.Shard)
	if table := p.owners.Load(); table != nil && table.embedded[c] {
		cause = fmt.Errorf("%w over HTTP: its owner has no address, so it is probably a program that embeds Strandline; use that program or stop it", cause)
	}
	return &UnreachableError{Owner: owner, Cause: cause}
}

// superseded reports whether a later epoch has writers, whose rows a read of c's epoch would miss.
func (p *peers) superseded(c segment.Chain) bool {
	for other, address := range p.owners.Load().addresses {
		if other.Epoch > c.Epoch && address != "" {
			return true
		}
	}
	return false
}

// holds records a failed delivery and reports whether to keep waiting.
func (p *peers) holds(c segment.Chain, owner string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	o, now := p.outages[c], time.Now()
	if o.owner != owner || now.Sub(o.last) > p.broker.opts.Hold {
		o = outage{owner: owner, first: now}
	}
	o.last = now
	p.outages[c] = o
	return now.Sub(o.first) < p.broker.HoldLimit()
}

var errOwnerReplaced = errors.New("the shard has a new owner")

// whileOwner returns a context that ends once the chain has moved on, or when its owner is silent,
// so that a frozen owner does not keep requests. An owner that sends heartbeats gets time to respond.
func (p *peers) whileOwner(ctx context.Context, c segment.Chain, owner string) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	watch := time.AfterFunc(ownerTTL, func() { cancel(p.awaitOwnerLoss(ctx, c, owner)) })
	return ctx, func() { watch.Stop(); cancel(nil) }
}

// awaitOwnerLoss returns the reason to stop waiting for an owner.
func (p *peers) awaitOwnerLoss(ctx context.Context, c segment.Chain, owner string) error {
	for replacedFor := time.Duration(0); replacedFor < replacedGrace; {
		poll := ownerTTL
		if p.silence(owner) > lateAfter {
			poll = latePoll
		}
		if err := wakeup.Sleep(ctx, poll); err != nil {
			return err
		}
		if now, err := p.owner(ctx, c, poll); err == nil && now != owner {
			if p.replacedWhileLate(owner, now) {
				return errOwnerReplaced
			}
			replacedFor += poll
		}
		if p.silent(ctx, owner) {
			return errOwnerSilent
		}
	}
	return errOwnerReplaced
}

// replacedWhileLate reports whether the writer at now took the shard because its owner had failed.
func (p *peers) replacedWhileLate(owner, now string) bool {
	if now == "" || now == owner {
		return false
	}
	_, evicted := p.owners.Load().evicted[owner] // the others delete its heartbeat right after the takeover
	return evicted || p.silence(owner) > lateAfter
}

// silence returns the age of a writer's heartbeat at the last lookup, or 0 if it has none.
func (p *peers) silence(address string) time.Duration {
	if table := p.owners.Load(); table != nil {
		return table.silences[address]
	}
	return 0
}
