package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// flushHeader selects the shards to flush. It is a header because the first release rejects
// unknown query parameters.
const flushHeader = "Strandline-Flush"

// optionalFlushWait limits the wait for an owner whose failure would not fail the flush.
const optionalFlushWait = 8 * time.Second

// flushScope selects the other writers that must confirm a flush. The zero value tries all. Among
// static writers it requires only those that may hold forwarded rows: as in the first release, a
// flush does not depend on unrelated writers.
type flushScope struct {
	all    bool
	shards map[segment.Shard]bool // if set, no other shard's owner is called
	// skipUnserved tolerates shards that have no writer to call. The caller must report them.
	skipUnserved bool
}

func parseFlushScope(value string) (flushScope, error) {
	if value == "" || value == "all" {
		return flushScope{all: value == "all"}, nil
	}
	scope := flushScope{shards: map[segment.Shard]bool{}}
	for item := range strings.SplitSeq(value, ",") {
		n, err := strconv.ParseUint(strings.TrimSpace(item), 10, 16)
		if err != nil {
			return flushScope{}, fmt.Errorf("%w: %s must be all or a list of shard numbers such as 0,3", errBadRequest, flushHeader)
		}
		scope.shards[segment.Shard(n)] = true
	}
	return scope, nil
}

// flushResult is the response to a flush.
type flushResult struct {
	Status string `json:"status"`
	// Skipped shards were not confirmed, and did not have to be.
	Skipped []segment.Shard `json:"skipped,omitempty"`
	// Shards tells a forwarding writer what was flushed. The first release does not send it.
	Shards []segment.Shard `json:"shards,omitzero"`
}

func (s *server) flush(w http.ResponseWriter, r *http.Request) {
	scope, err := parseFlushScope(strings.Join(r.Header.Values(flushHeader), ","))
	if err != nil {
		s.fail(w, r, err)
		return
	}
	out := flushResult{Status: "flushed"}
	if r.Header.Get(forwardHeader) == forwardDone {
		out.Shards = []segment.Shard{}
		for shard := range segment.Shard(s.Shards) {
			if s.Tail.owner(segment.Chain{Epoch: s.Epoch, Shard: shard}) != nil {
				out.Shards = append(out.Shards, shard)
			}
		}
	}
	if out.Skipped, err = s.flushAll(r, scope); err != nil {
		s.fail(w, r, err)
		return
	}
	reply(w, http.StatusOK, out)
}

// flushAll publishes the rows of every writer in scope: behind a balancer, any may have the caller's.
func (s *server) flushAll(r *http.Request, scope flushScope) (skipped []segment.Shard, err error) {
	if s.Writer == nil {
		return nil, nil
	}
	ctx := r.Context()
	if !s.forwards(r.Header) {
		return nil, s.Writer.Flush(ctx)
	}
	// A writer that stops or hands over a shard meanwhile publishes its rows and releases it.
	const attempts = 4
	for n, began := 1, time.Now(); ; n++ {
		var failed *peerError
		var refused *OwnerError
		f := &flushing{peers: s.Peers, header: r.Header, scope: scope}
		err = f.run(ctx)
		moving := errors.Is(err, localtier.ErrClosed) || errors.As(err, &failed) || errors.As(err, &refused) && refused.Code == "closing"
		again := n < attempts || f.resharding && time.Since(began) < holdTime
		if !moving || !again || sleep(ctx, holdPoll<<min(n, attempts-1)) != nil {
			slices.Sort(f.skipped)
			return f.skipped, err
		}
	}
}

// flushing is one attempt to flush all writers in scope.
type flushing struct {
	peers  *Peers
	header http.Header
	scope  flushScope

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
	s, others := f.peers.current.Load(), map[string][]catalog.ChainRow{}
	for _, row := range rows {
		f.resharding = f.resharding || row.Epoch > s.Epoch
		if !row.Closed && row.Term > 0 && s.Tail.owner(row.Chain) == nil && (f.scope.shards == nil || f.scope.shards[row.Shard]) {
			others[f.owners[row.Chain]] = append(others[f.owners[row.Chain]], row)
		}
	}
	var g errgroup.Group
	g.Go(func() error { return s.Writer.Flush(ctx) })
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

func (f *flushing) explicit() bool { return f.scope.all || f.scope.shards != nil }

// requires reports whether the flush fails without an owner's confirmation.
func (f *flushing) requires(ctx context.Context, owner string) bool {
	s := f.peers.current.Load()
	if f.explicit() || s.AutoAddress != "" || f.peers.mayHoldForwarded(ctx, owner, s.addressIn(f.owners)) {
		return true
	}
	automatic, err := catalog.StateOf(f.peers.catalog).ListState(ctx, assign.MemberPrefix, "", 1)
	return err != nil || len(automatic.Records) > 0
}

func (f *flushing) callOwner(ctx context.Context, owner string, rows []catalog.ChainRow) error {
	required := f.requires(ctx, owner)
	call, stop := f.peers.whileOwner(ctx, rows[0].Chain, owner)
	defer stop()
	if !required {
		var cancel context.CancelFunc
		call, cancel = context.WithTimeout(call, optionalFlushWait)
		defer cancel()
	}
	var changes uint64
	peer := f.peers.peer(owner)
	peer.locked(func() { changes = peer.changes })
	got, err := callPeer[flushResult](call, f.peers, owner, peerCall{method: http.MethodPost, target: "/v1/flush", header: f.header})
	if err == nil {
		// A writer that restarted on an empty disk has the owner's address, but not its shards.
		rows = slices.DeleteFunc(rows, func(row catalog.ChainRow) bool { return got.Shards == nil || slices.Contains(got.Shards, row.Shard) })
		if len(rows) == 0 {
			peer.locked(func() { peer.flushed, peer.confirmed = max(peer.flushed, changes), true })
		}
		return f.checkUnserved(ctx, rows)
	}
	if failed, ok := errors.AsType[*peerError](err); ok && failed.redirect {
		failed.redirect = false // no other writer could confirm all shards either
		required = required && !f.scope.skipUnserved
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
		record, err := catalog.StateOf(f.peers.catalog).GetState(ctx, assign.ClaimKey(row.Chain))
		if err != nil && !errors.Is(err, catalog.ErrNotFound) {
			return fmt.Errorf("look up the owner of shard %d: %w", row.Shard, err)
		}
		if shard := (assign.Shard{Row: row, Claim: assign.ClaimOf(record)}); shard.Published() {
			continue
		}
		if !f.scope.skipUnserved && f.requires(ctx, strings.TrimSuffix(row.Address, "/")) {
			return &peerError{cause: fmt.Errorf("no writer is serving shard %d, and its last owner may have unpublished rows", row.Shard)}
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
