package broker

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/localtier"
)

// redirectPatience is how long a redirect waits for the catalog before it names the last known owner.
const redirectPatience = 500 * time.Millisecond

// redirectAppend returns a *localtier.NotOwnerError if another process serves a stream's shard. While
// the catalog is unavailable, it names the last known owner, which refuses the append if that is outdated.
func (e *epoch) redirectAppend(ctx context.Context, stream string) error {
	c := e.ChainOf(stream)
	table := e.peers.lastOwners()
	if table == nil || table.addresses[c] == "" {
		return e.localView().ServedElsewhere(ctx, stream)
	}
	if !table.failed {
		brief, cancel := context.WithTimeout(ctx, e.Delays().ForCatalog(redirectPatience))
		defer cancel()
		err := e.localView().ServedElsewhere(brief, stream)
		if ctx.Err() != nil || !chainread.IsOutage(err) {
			return err
		}
		e.peers.noteFailedLookup()
	}
	if time.Since(table.read) >= holdPoll {
		e.peers.startLookup(ctx, lookupTime) // notices the catalog's return
	}
	return &localtier.NotOwnerError{Stream: stream, Shard: c.Shard, Owner: table.addresses[c]}
}

// lastOwners returns nil if the process has never looked the owners up. p may be nil.
func (p *peers) lastOwners() *ownerTable {
	if p == nil {
		return nil
	}
	return p.owners.Load()
}

// noteFailedLookup keeps the owners, and lets requests use them without waiting for the catalog.
func (p *peers) noteFailedLookup() {
	cached := p.owners.Load()
	if cached == nil {
		return
	}
	next := *cached
	next.read, next.failed = time.Now(), true
	p.owners.CompareAndSwap(cached, &next) // otherwise a lookup has just ended
}
