package broker

import (
	"context"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/segment"
)

// These methods route connections, which outlive requests. They may be polled: all callers share one
// lookup per latePoll, and get the last known state while the catalog is slow or unreachable.

// ShardCount returns the number of shards in the epoch that is being served.
func (b *Broker) ShardCount() int { return int(b.current.Load().Shards()) }

// ShardOwner returns who serves a shard in the current epoch: this process, the writer at an address, or neither.
func (b *Broker) ShardOwner(ctx context.Context, shard segment.Shard) (_ segment.Epoch, address string, local bool) {
	c := segment.Chain{Epoch: b.current.Load().number, Shard: shard}
	log := b.LogOf(c)
	if log.Exists() && log.readable(ctx) {
		return c.Epoch, "", true
	}
	table := b.recentOwners(ctx)
	// A log that has lost its lease in an outage resumes, unless another writer has taken the shard.
	if log.Exists() && table.terms[c] <= log.term {
		return c.Epoch, "", true
	}
	return c.Epoch, table.addresses[c], false
}

// Current reports whether the process still serves the log. A static writer keeps the term of one that was fenced or closed.
func (l Log) Current(ctx context.Context) bool { return l.epoch.LogOf(l.chain) == l && l.readable(ctx) }

func (l Log) readable(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, holdPoll) // Span waits for the outcome of a handover
	defer cancel()
	_, _, err := l.Span(ctx)
	return err == nil
}

// OwnerFailed reports whether to stop waiting for the responses of a chain's present or former owner.
// unlisted is how long the catalog has not named it as the owner.
func (b *Broker) OwnerFailed(ctx context.Context, c segment.Chain, address string, unlisted time.Duration) bool {
	if b.peers.replacedWhileLate(address, b.recentOwners(ctx).addresses[c]) {
		return true
	}
	// Static writers have no heartbeats. One that is shutting down refuses probes, so it gets time to respond.
	if !b.peers.overdue(address) && unlisted < replacedGrace {
		return false
	}
	silent, pending := b.peers.lastProbe(ctx, address)
	return silent && pending == nil
}

// IsWriter reports whether an address is that of an automatic writer, or of an open chain's latest owner.
func (b *Broker) IsWriter(ctx context.Context, address string) bool {
	if address == "" {
		return false
	}
	table := b.recentOwners(ctx)
	return slices.Contains(table.members, address) || table.holdsShard(address)
}

func (t *ownerTable) holdsShard(address string) bool {
	for _, holder := range t.holders {
		if holder == address {
			return true
		}
	}
	return false
}

// LastArrival returns when this process last noticed that a writer had started or returned,
// or the zero time. It makes no request.
func (b *Broker) LastArrival() time.Time {
	if b.peers == nil || b.peers.owners.Load() == nil {
		return time.Time{}
	}
	return b.peers.owners.Load().arrived
}

// hasArrivalSince ignores a shard that has moved to a writer which was already serving others.
func (t *ownerTable) hasArrivalSince(last *ownerTable) bool {
	// A takeover deletes the heartbeat of a writer that may still hold other shards when it returns.
	for _, member := range t.members {
		if !slices.Contains(last.members, member) {
			return true
		}
	}
	for chain, holder := range t.holders {
		previous, sameEpoch := last.holders[chain]
		restarted := holder == previous && t.terms[chain] != last.terms[chain]
		joined := holder != previous && !last.holdsShard(holder)
		if !sameEpoch || restarted || joined {
			return true
		}
	}
	return false
}

// recentOwners returns an empty table if nothing is known.
func (b *Broker) recentOwners(ctx context.Context) *ownerTable {
	p := b.peers
	if p == nil {
		return new(ownerTable)
	}
	switch table := p.owners.Load(); {
	case table != nil && time.Since(table.read) < latePoll:
	case table != nil && table.failed:
		p.startLookup(ctx, lookupTime)
	default:
		p.awaitLookupBriefly(ctx)
	}
	if table := p.owners.Load(); table != nil {
		return table
	}
	return new(ownerTable)
}

// awaitLookupBriefly waits for a lookup until it has taken lookupGrace.
func (p *peers) awaitLookupBriefly(ctx context.Context) {
	l, _ := p.startLookup(ctx, lookupTime)
	select {
	case <-l.done:
		wakeup.Yield(ctx)
	case <-time.After(lookupGrace - time.Since(l.began)):
	}
}
