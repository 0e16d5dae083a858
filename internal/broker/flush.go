package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// optionalFlushWait limits the wait for an owner whose failure would not fail the flush.
const optionalFlushWait = 8 * time.Second

// FlushScope selects the other writers that must confirm a flush. The zero value tries all. Among
// static writers it requires only those that may hold forwarded rows, so that a flush does not
// depend on unrelated writers.
type FlushScope struct {
	All    bool
	Shards map[segment.Shard]bool // if set, no other shard's owner is called
	// ListChains fills in Flushed.Chains.
	ListChains bool
}

// Flushed is the result of Flush.
type Flushed struct {
	// Owned are the shards that this process published. It is set only for another writer's request.
	Owned []segment.Shard
	// Skipped shards were not confirmed, and did not have to be.
	Skipped []segment.Shard
	// Chains are the open chains in scope afterwards, if the catalog responded. Rows
	// that were acknowledged in their current terms are published.
	Chains []catalog.ChainRow
}

// Flush publishes the rows of every writer in scope: behind a balancer, any may have the caller's.
// A limited token may flush, because that changes no row and reveals no name.
func (s *Session) Flush(ctx context.Context, scope FlushScope) (out Flushed, err error) {
	if _, err := s.Rights(access.Admin); err != nil {
		return out, err
	}
	if s.caller.Forwarding == ForwardDone {
		out.Owned = []segment.Shard{}
		for shard := range segment.Shard(s.shards) {
			if s.Owns(segment.Chain{Epoch: s.number, Shard: shard}) {
				out.Owned = append(out.Owned, shard)
			}
		}
	}
	if out.Skipped, err = s.flushAll(ctx, scope); err != nil || !scope.ListChains {
		return out, err
	}
	rows, _ := s.catalog.Chains(ctx) // without them, a client checks its rows by reading
	out.Chains = slices.DeleteFunc(rows, func(row catalog.ChainRow) bool { return row.Closed || scope.Shards != nil && !scope.Shards[row.Shard] })
	return out, nil
}

func (s *Session) flushAll(ctx context.Context, scope FlushScope) (skipped []segment.Shard, err error) {
	if s.writer == nil {
		return nil, nil
	}
	if !s.Forwards() {
		return nil, s.writer.Flush(ctx)
	}
	// A writer that stops or hands over a shard meanwhile publishes its rows and releases it.
	const attempts = 4
	for n, began := 1, time.Now(); ; n++ {
		var failed *UnreachableError
		var refused *OwnerError
		f := &flushing{peers: s.peers, caller: s.caller, scope: scope}
		err = f.run(ctx)
		moving := errors.Is(err, localtier.ErrClosed) || errors.As(err, &failed) || errors.As(err, &refused) && refused.Code == "closing"
		again := n < attempts || f.resharding && time.Since(began) < HoldTime
		if !moving || !again || wakeup.Sleep(ctx, holdPoll<<min(n, attempts-1)) != nil {
			slices.Sort(f.skipped)
			return f.skipped, err
		}
	}
}

// flushing is one attempt to flush all writers in scope.
type flushing struct {
	peers  *peers
	caller Caller
	scope  FlushScope

	owners     map[segment.Chain]string
	resharding bool

	mu      sync.Mutex
	skipped []segment.Shard
}

func (f *flushing) run(ctx context.Context) (err error) {
	var rows []catalog.ChainRow
	if f.owners, rows, err = f.peers.readOwners(ctx); err != nil {
		return err
	}
	e, others := f.peers.broker.current.Load(), map[string][]catalog.ChainRow{}
	for _, row := range rows {
		f.resharding = f.resharding || row.Epoch > e.number
		if !row.Closed && row.Term > 0 && !e.Owns(row.Chain) && (f.scope.Shards == nil || f.scope.Shards[row.Shard]) {
			others[f.owners[row.Chain]] = append(others[f.owners[row.Chain]], row)
		}
	}
	var g errgroup.Group
	g.Go(func() error { return e.writer.Flush(ctx) })
	for owner, rows := range others {
		g.Go(func() error {
			if owner == "" {
				return f.checkUnserved(ctx, rows)
			}
			return f.callOwner(ctx, owner, rows)
		})
	}
	return g.Wait()
}

func (f *flushing) explicit() bool { return f.scope.All || f.scope.Shards != nil }

// requires reports whether the flush fails without an owner's confirmation.
func (f *flushing) requires(ctx context.Context, owner string) bool {
	b := f.peers.broker
	if f.explicit() || b.Automatic() || f.peers.mayHoldForwarded(ctx, owner, b.addressIn(f.owners)) {
		return true
	}
	automatic, err := f.peers.catalog.ListState(ctx, assign.MemberPrefix, "", 1)
	return err != nil || len(automatic.Records) > 0
}

func (f *flushing) callOwner(ctx context.Context, owner string, rows []catalog.ChainRow) error {
	required := f.requires(ctx, owner)
	call, stop := f.peers.whileOwner(ctx, rows[0].Chain, owner)
	defer stop()
	if !required {
		var cancel context.CancelFunc
		call, cancel = context.WithTimeout(call, f.peers.broker.Delays().ForBoth(optionalFlushWait))
		defer cancel()
	}
	var changes uint64
	peer := f.peers.peer(owner)
	peer.locked(func() { changes = peer.changes })
	flushed, err := f.peers.remote.Flush(call, owner, f.caller)
	if err == nil {
		// A writer that restarted on an empty disk has the owner's address, but not its shards.
		rows = slices.DeleteFunc(rows, func(row catalog.ChainRow) bool { return slices.Contains(flushed, row.Shard) })
		if len(rows) == 0 {
			peer.locked(func() { peer.flushed, peer.confirmed = max(peer.flushed, changes), true })
		}
		return f.checkUnserved(ctx, rows)
	}
	if failed, ok := errors.AsType[*UnreachableError](err); ok && failed.Redirect {
		failed.Redirect = false // no other writer could confirm all shards either
	}
	if required {
		return err
	}
	f.skip(rows...)
	return nil
}

// checkUnserved deals with shards that no writer is serving.
func (f *flushing) checkUnserved(ctx context.Context, rows []catalog.ChainRow) error {
	for _, row := range rows {
		// Only a claim confirms a flush. A static writer of an older release keeps no mark.
		if shard, err := f.peers.broker.rows.WithClaim(ctx, &row); err != nil {
			return err
		} else if shard.Published() && !f.peers.broker.rows.MayHaveMirrored(ctx, row.Chain) {
			if err := f.peers.broker.rows.ConfirmEnd(ctx, &row, ""); err != nil {
				return &UnreachableError{Cause: err}
			}
			continue
		}
		if f.requires(ctx, strings.TrimSuffix(row.Address, "/")) {
			return &UnreachableError{Cause: fmt.Errorf("no writer is serving shard %d, and its last owner may have unpublished rows", row.Shard)}
		}
		f.skip(row)
	}
	return nil
}

func (f *flushing) skip(rows ...catalog.ChainRow) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, row := range rows {
		f.skipped = append(f.skipped, row.Shard)
	}
}
