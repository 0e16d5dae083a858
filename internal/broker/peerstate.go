package broker

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/localtier"
)

// A static writer stores one catalog record for each owner that it has forwarded changes to. After
// a restart or behind a balancer, a flush needs it to know which owners may have the caller's rows.
const (
	forwardedPrefix = statetable.Writers + "forwarded/"
	recordTimeout   = time.Second
	recordRetry     = 10 * time.Second // so that a catalog outage delays few requests
)

// peerState is what this process knows about another writer.
type peerState struct {
	mu sync.Mutex

	probing  chan struct{} // closed when the probe in flight ends; nil if there is none
	probedAt time.Time
	silent   bool // the last probe got no response

	changes   uint64 // forwarded by this process
	flushed   uint64 // how many of them a flush has covered
	confirmed bool   // it confirmed a flush, which also covered those of earlier processes

	recording sync.Mutex // guards the fields below
	recorded  bool
	retryAt   time.Time
}

func (p *peers) peer(address string) *peerState {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.states[address] == nil {
		p.states[address] = new(peerState)
	}
	return p.states[address]
}

func (s *peerState) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// forwardedKey is the key of a record. Without from, it is the prefix of all records of an owner.
func forwardedKey(owner, from string) string { return forwardedPrefix + owner + " " + from }

// noteResult is noteChange unless a forwarded change failed to reach the shard's owner.
func (p *peers) noteResult(ctx context.Context, owner string, err error) {
	if _, failed := errors.AsType[*UnreachableError](err); !failed && !errors.Is(err, localtier.ErrNotOwner) {
		p.noteChange(ctx, owner)
	}
}

// noteChange must be called before the client learns the result of a forwarded change.
func (p *peers) noteChange(ctx context.Context, owner string) {
	peer := p.peer(owner)
	if p.broker.Automatic() {
		return // a flush among automatic writers needs every owner anyway
	}
	peer.locked(func() { peer.changes++ })
	peer.recording.Lock()
	defer peer.recording.Unlock()
	inOutage := p.owners.Load().failed && !peer.retryAt.IsZero()
	if peer.recorded || inOutage || time.Now().Before(peer.retryAt) {
		return
	}
	ctx, cancel := context.WithTimeout(dbsession.Detach(ctx), p.broker.Delays().ForCatalog(recordTimeout))
	defer cancel()
	key := forwardedKey(owner, p.broker.addressIn(p.owners.Load().addresses))
	// Local appends must survive a catalog outage, so a failure is left to a later change.
	_, err := p.catalog.UpdateState(ctx, catalog.StateChange{Key: key, Value: []byte("{}"), Expect: catalog.AnyVersion})
	peer.recorded, peer.retryAt = err == nil, time.Now().Add(recordRetry)
}

// mayHoldForwarded reports whether an owner may have unpublished rows that another writer acknowledged.
func (p *peers) mayHoldForwarded(ctx context.Context, owner, self string) bool {
	var pending, confirmed bool
	peer := p.peer(owner)
	peer.locked(func() { pending, confirmed = peer.changes > peer.flushed, peer.confirmed })
	records, err := catalog.AllState(ctx, p.catalog, forwardedKey(owner, ""))
	return pending || err != nil || slices.ContainsFunc(records, func(r catalog.StateRecord) bool {
		return !confirmed || r.Key != forwardedKey(owner, self)
	})
}
