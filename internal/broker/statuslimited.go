package broker

import (
	"context"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/server/health"
)

// LimitedCallers returns the callers that this process has recently limited. It makes no request.
func (s *Session) LimitedCallers() ([]access.LimitedCaller, error) {
	if err := s.Authorize(access.View); err != nil {
		return nil, err
	}
	return s.accounts.Limited(), nil
}

// addLimited adds the limited callers of this process, and of the other writers that have any.
func (s *Session) addLimited(ctx context.Context, st *health.Status, ownAddress string) {
	st.AddLimited(ownAddress, s.accounts.Limited())
	others := slices.DeleteFunc(st.LimitingWriters(), func(address string) bool { return address == ownAddress })
	var mu sync.Mutex // guards st
	var g errgroup.Group
	g.SetLimit(maxWriterQueries)
	for _, address := range others {
		g.Go(func() error {
			callers, err := s.opts.Writers.Limited(ctx, address, s.caller)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				st.AddSilent(address, err)
			}
			st.AddLimited(address, callers)
			return nil
		})
	}
	_ = g.Wait() // failures are in st
}
