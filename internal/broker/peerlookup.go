package broker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/segment"
)

const (
	// lookupTime limits a lookup that has a cached owner to fall back on.
	lookupTime = 2 * time.Second
	// lookupGrace is how long requests wait for a lookup after an idle period, in which the cached
	// owner may have frozen. A healthy catalog responds well within it.
	lookupGrace = 250 * time.Millisecond
	// probeTime is how long a writer with an overdue heartbeat gets to respond.
	probeTime = 2 * time.Second
	// staticOwnersAge spaces the lookups of an idle static writer, whose peers rarely change.
	staticOwnersAge = 3 * time.Second
)

var errOwnerSilent = errors.New("it sends no heartbeats and does not respond")

// lookup is one refresh of the owner table. It outlives the request that starts it, up to its time limit.
type lookup struct {
	began time.Time
	done  chan struct{}
	err   error // set before done is closed
}

// owner returns a chain's owner. A known owner is cached for maxAge, and for as long as the
// catalog is unreachable. That there is none is always checked: a read relies on it.
// With a maxAge of ownerTTL, the cached owner is also used while it is being refreshed.
func (p *peers) owner(ctx context.Context, c segment.Chain, maxAge time.Duration) (string, error) {
	table := p.owners.Load()
	if table == nil || table.addresses[c] == "" {
		if err := p.awaitLookup(ctx, HoldTime); err != nil {
			return "", err
		}
		return p.owners.Load().addresses[c], nil
	}
	switch age := time.Since(table.read); {
	case age < maxAge:
	case table.failed && age < HoldTime, maxAge >= ownerTTL && age < 2*ownerTTL:
		p.startLookup(ctx, lookupTime)
	case maxAge >= ownerTTL:
		p.awaitLookupBriefly(ctx)
	default:
		_ = p.awaitLookup(ctx, lookupTime) // after a failure, the table still has the cached owner
	}
	return p.owners.Load().addresses[c], nil
}

// recentOwner is owner for callers that ask again and again: that there is none is cached too.
func (p *peers) recentOwner(ctx context.Context, c segment.Chain) string {
	if p.spares(ctx, c) {
		return ""
	}
	if table := p.owners.Load(); table == nil || time.Since(table.read) >= ownerTTL {
		l, _ := p.startLookup(ctx, lookupTime)
		select {
		case <-l.done:
			wakeup.Yield(ctx)
		case <-ctx.Done():
		}
	}
	if table := p.owners.Load(); table != nil {
		return table.addresses[c]
	}
	return ""
}

// spares reports whether Options.SpareOwners keeps requests from a chain's owner now.
func (p *peers) spares(ctx context.Context, c segment.Chain) bool {
	rows := p.broker.rows
	return p.broker.opts.SpareOwners && rows.NeedsNoOwner(rows.RecordedOrigin(ctx, c))
}

// awaitLookup waits for a lookup that began after the call.
func (p *peers) awaitLookup(ctx context.Context, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, p.broker.Delays().ForCatalog(limit)+holdPoll) // the lookup's own error says more
	defer cancel()
	for again := false; ; again = true {
		l, started := p.startLookup(ctx, limit)
		select {
		case <-l.done:
			wakeup.Yield(ctx)
			if started || again {
				return l.err
			}
		case <-ctx.Done():
			return fmt.Errorf("look up the shards' owners: %w: %w", catalog.ErrUnavailable, context.Cause(ctx))
		}
	}
}

// startLookup returns the lookup in flight, or starts one.
func (p *peers) startLookup(ctx context.Context, limit time.Duration) (_ *lookup, started bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lookup != nil {
		return p.lookup, false
	}
	l := &lookup{began: time.Now(), done: make(chan struct{})}
	p.lookup = l
	go func() {
		ctx, cancel := context.WithTimeout(dbsession.Detach(ctx), p.broker.Delays().ForCatalog(limit))
		defer cancel()
		l.err = p.refreshOwners(ctx)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.lookup = nil
		close(l.done)
	}()
	return l, true
}

func (p *peers) refreshOwners(ctx context.Context) error {
	began := time.Now()
	addresses, rows, err := p.readOwners(ctx)
	if err != nil {
		p.noteFailedLookup()
		return err
	}
	next := &ownerTable{addresses: addresses, embedded: map[segment.Chain]bool{}, read: began}
	next.terms, next.holders = map[segment.Chain]segment.Term{}, map[segment.Chain]string{}
	for i := range rows {
		if row := &rows[i]; !row.Closed {
			next.terms[row.Chain], next.holders[row.Chain] = row.Term, strings.TrimSuffix(row.Address, "/")
		}
	}
	// Without the heartbeats, no owner counts as silent.
	page, err := p.catalog.ListState(ctx, assign.MemberPrefix, "", 0)
	heartbeatsRead := err == nil
	if heartbeatsRead && len(page.Records) > 0 {
		next.silences = heartbeatAges(page)
		next.members = slices.Sorted(maps.Keys(next.silences))
		for i := range rows {
			leased := !rows[i].Closed && page.Now.Before(rows[i].LeaseEnd)
			next.embedded[rows[i].Chain] = leased && rows[i].Address == "" && !assign.IsTaker(rows[i].Owner)
		}
	}
	if last := p.owners.Load(); last != nil {
		next.noteChanges(last)
		if !heartbeatsRead {
			next.members = last.members
		}
	}
	p.owners.Store(next)
	return nil
}

// noteChanges records what only a comparison with the previous table shows.
func (t *ownerTable) noteChanges(last *ownerTable) {
	t.arrived = last.arrived
	if t.hasArrivalSince(last) {
		t.arrived = t.read
	}
	t.evicted = map[string]time.Time{}
	maps.Copy(t.evicted, last.evicted)
	for address, silence := range last.silences {
		if silence > lateAfter {
			t.evicted[address] = t.read
		}
	}
	maps.DeleteFunc(t.evicted, func(address string, at time.Time) bool {
		_, member := t.silences[address]
		return member || t.read.Sub(at) > HoldTime
	})
}

// heartbeatAges returns the age of the newest heartbeat at each address, less its slack.
func heartbeatAges(members catalog.StatePage) map[string]time.Duration {
	ages := map[string]time.Duration{}
	for _, r := range members.Records {
		var m assign.Member
		if json.Unmarshal(r.Value, &m) != nil {
			continue
		}
		address := strings.TrimSuffix(m.Address, "/")
		age := members.Now.Sub(r.Updated) - m.Slack
		if other, seen := ages[address]; !seen || age < other {
			ages[address] = age
		}
	}
	return ages
}

// silent reports whether an owner has missed its heartbeats and does not respond either. The
// heartbeat alone is not enough: it is also late after a catalog outage or a clock jump, and a
// writer that is cut off from the catalog still accepts local appends.
func (p *peers) silent(ctx context.Context, owner string) bool {
	if !p.overdue(owner) {
		return false
	}
	silent, first := p.lastProbe(ctx, owner)
	if first != nil {
		<-first // within probeTime
		wakeup.Yield(ctx)
		peer := p.peer(owner)
		peer.locked(func() { silent = peer.silent })
	}
	return silent
}

func (p *peers) overdue(owner string) bool { return p.silence(owner) > assign.OverdueAfter }

// lastProbe returns the last probe's result, and starts the next one if it is due. If that result is
// too old to use meanwhile, first is closed once there is a new one.
func (p *peers) lastProbe(ctx context.Context, owner string) (silent bool, first <-chan struct{}) {
	peer := p.peer(owner)
	peer.locked(func() {
		age := time.Since(peer.probedAt)
		if age >= ownerTTL && peer.probing == nil {
			peer.probing = make(chan struct{})
			go p.probe(dbsession.Detach(ctx), owner)
		}
		if silent = peer.silent; age >= HoldTime {
			first = peer.probing
		}
	})
	return silent, first
}

// probe records whether an owner responds at all.
func (p *peers) probe(ctx context.Context, owner string) {
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	silent := !p.remote.Responds(ctx, owner)
	peer := p.peer(owner)
	peer.locked(func() {
		close(peer.probing)
		peer.probing, peer.probedAt, peer.silent = nil, time.Now(), silent
	})
}

// WatchOwners keeps the owner table current until ctx ends, so that a writer that has forwarded
// nothing yet can do so during a catalog outage. It returns nil.
func (b *Broker) WatchOwners(ctx context.Context) error {
	if b.peers == nil {
		return nil
	}
	maxAge := staticOwnersAge
	if b.Automatic() {
		maxAge = ownerTTL
	}
	wakeup.Poll{Every: ownerTTL, AtOnce: true}.Repeat(ctx, func() {
		if table := b.peers.owners.Load(); !b.ownsAll() && (table == nil || time.Since(table.read) >= maxAge) {
			_ = b.peers.awaitLookup(ctx, lookupTime) // after a failure, the table keeps the last owners
		}
	})
	return nil
}

func (b *Broker) ownsAll() bool {
	e := b.current.Load()
	for shard := range segment.Shard(e.Shards()) {
		if !b.Owns(segment.Chain{Epoch: e.number, Shard: shard}) {
			return false
		}
	}
	return true
}
