package broker

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/internal/server/health"
)

// Dependencies returns what this process has recently seen of the catalog and the bucket. It makes no request.
func (b *Broker) Dependencies() health.Dependencies {
	if n, ok := b.inspector.(nodeInspector); ok {
		return health.DependenciesOf(n.Node)
	}
	return health.Dependencies{}
}

// checkLiveness returns the responses of the writers at some addresses.
func checkLiveness(ctx context.Context, probe WriterProbe, addresses []string) map[string]health.Liveness {
	responses := map[string]health.Liveness{}
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(maxWriterQueries)
	for _, address := range addresses {
		g.Go(func() error {
			l, err := probe.Liveness(ctx, address)
			if err != nil {
				return err
			}
			mu.Lock()
			defer mu.Unlock()
			responses[address] = l
			return nil
		})
	}
	_ = g.Wait() // a writer that does not respond is judged by its heartbeat and lease
	return responses
}
