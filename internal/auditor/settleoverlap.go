package auditor

import (
	"context"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

const (
	// overlappingChains are settled at once, so that one compresses while the other waits for the
	// catalog or the bucket.
	overlappingChains = 2
	// moderateBacklog is the slot bytes up to which chains overlap. Together they then fetch no more
	// than one batch may keep in memory.
	moderateBacklog = settle.DefaultFetchBytes / overlappingChains
)

// settleBatch settles one batch of a chain. It may call admitNext, unless that is nil or the Settler is a custom one.
func (a *Auditor) settleBatch(ctx context.Context, chain segment.Chain, admitNext func()) (settle.Report, error) {
	if s, ok := a.Settler.(*settle.Settler); ok && admitNext != nil {
		return s.RunOverlapping(ctx, chain, a.ID, admitNext)
	}
	return a.Settler.RunOnce(ctx, chain, a.ID)
}

// overlap runs the chains that have a moderate backlog.
type overlap struct{ running errgroup.Group }

func newOverlap() *overlap {
	o := new(overlap)
	o.running.SetLimit(overlappingChains)
	return o
}

// start calls run in the background, and returns once that has called admitNext or ended.
func (o *overlap) start(run func(admitNext func())) {
	admitted := make(chan struct{})
	admitNext := sync.OnceFunc(func() { close(admitted) })
	o.running.Go(func() error {
		defer admitNext()
		run(admitNext)
		return nil
	})
	<-admitted
}

func (o *overlap) wait() {
	_ = o.running.Wait() // its functions return nil
}
