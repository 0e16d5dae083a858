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

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// flushHeader selects the shards to flush. It is a header because the first release rejects
// unknown query parameters.
const flushHeader = "Strandline-Flush"

// optionalFlushWait limits the wait for an owner whose failure would not fail the flush.
const optionalFlushWait = 8 * time.Second

// flushScope selects the other writers that must confirm a flush. The zero value tries all, but
// requires only those that this writer forwarded changes to: as in the first release, a flush
// confirms what this writer acknowledged, whatever the state of unrelated writers.
type flushScope struct {
	all    bool
	shards map[segment.Shard]bool // if set, no other shard's owner is called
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
	// Skipped shards have no owner, or one that did not confirm the flush and was not required to.
	Skipped []segment.Shard `json:"skipped,omitempty"`
}

func (s *server) flush(w http.ResponseWriter, r *http.Request) {
	scope, err := parseFlushScope(strings.Join(r.Header.Values(flushHeader), ","))
	if err != nil {
		s.fail(w, r, err)
		return
	}
	skipped, err := s.flushAll(r, scope)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	reply(w, http.StatusOK, flushResult{Status: "flushed", Skipped: skipped})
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
	for n := 1; ; n++ {
		var failed *peerError
		var refused *OwnerError
		skipped, err = s.Peers.flushOwners(ctx, r.Header, scope)
		moving := errors.Is(err, localtier.ErrClosed) || errors.As(err, &failed) || errors.As(err, &refused) && refused.Code == "closing"
		if !moving || n == attempts || sleep(ctx, holdPoll<<n) != nil {
			return skipped, err
		}
	}
}

func (p *Peers) flushOwners(ctx context.Context, header http.Header, scope flushScope) ([]segment.Shard, error) {
	s := p.current.Load()
	owners, err := p.readOwners(ctx)
	if err != nil {
		return nil, err
	}
	var skipped []segment.Shard
	others := map[string][]segment.Chain{}
	for c, owner := range owners {
		switch {
		case s.Tail.owner(c) != nil, scope.shards != nil && !scope.shards[c.Shard]:
		case owner != "":
			others[owner] = append(others[owner], c)
		case c.Epoch == s.Epoch:
			skipped = append(skipped, c.Shard)
		}
	}
	var g errgroup.Group
	var mu sync.Mutex
	g.Go(func() error { return s.Writer.Flush(ctx) })
	for owner, chains := range others {
		g.Go(func() error {
			ctx, stop := p.whileOwner(ctx, chains[0], owner)
			defer stop()
			change, forwarded := p.unflushed.Load(owner)
			required := forwarded || scope.all || scope.shards != nil
			if !required {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, optionalFlushWait)
				defer cancel()
			}
			_, err := callPeer[flushResult](ctx, p, owner, peerCall{method: http.MethodPost, target: "/v1/flush", header: header})
			if err == nil {
				p.unflushed.CompareAndDelete(owner, change)
				return nil
			}
			if failed := (*peerError)(nil); required && (!errors.As(err, &failed) || !failed.redirect) {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			for _, c := range chains {
				skipped = append(skipped, c.Shard)
			}
			return nil
		})
	}
	err = g.Wait()
	slices.Sort(skipped)
	return skipped, err
}
