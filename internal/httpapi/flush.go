package httpapi

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// flushResult is the response to a flush.
type flushResult struct {
	Status string `json:"status"`
	// Skipped shards have no owner, or one that this server is not set up to call.
	Skipped []segment.Shard `json:"skipped,omitempty"`
}

func (s *server) flush(w http.ResponseWriter, r *http.Request) {
	skipped, err := s.flushAll(r)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	reply(w, http.StatusOK, flushResult{Status: "flushed", Skipped: skipped})
}

// flushAll publishes the rows of every writer: behind a balancer, any may have the caller's.
func (s *server) flushAll(r *http.Request) (skipped []segment.Shard, err error) {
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
		skipped, err = s.Peers.flushOwners(ctx, r.Header)
		moving := errors.Is(err, localtier.ErrClosed) || errors.As(err, &failed) || errors.As(err, &refused) && refused.Code == "closing"
		if !moving || n == attempts || sleep(ctx, holdPoll<<n) != nil {
			return skipped, err
		}
	}
}

func (p *Peers) flushOwners(ctx context.Context, header http.Header) ([]segment.Shard, error) {
	s := p.current.Load()
	owners, err := p.readOwners(ctx)
	if err != nil {
		return nil, err
	}
	var skipped []segment.Shard
	others := map[string][]segment.Chain{}
	for c, owner := range owners {
		switch {
		case s.Tail.owner(c) != nil:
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
			_, err := callPeer[flushResult](ctx, p, owner, peerCall{method: http.MethodPost, target: "/v1/flush", header: header})
			if failed := (*peerError)(nil); !errors.As(err, &failed) || !failed.redirect {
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
