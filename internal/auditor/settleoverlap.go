package auditor

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/segment"
	"github.com/strandline/strandline/settle"
)

const (
	// overlappingChains are the most that are settled at once, so that some use the CPU while the others
	// wait for the catalog or the bucket. Together they fetch no more than one batch may keep in memory.
	overlappingChains = 4
	// moderateBacklog is the slot bytes up to which a chain overlaps with others.
	moderateBacklog = settle.DefaultFetchBytes / 2
)

// settleBatch settles one batch of a chain. It may call admitNext, unless that is nil or the Settler is a custom one.
func (a *Auditor) settleBatch(ctx context.Context, chain segment.Chain, admitNext func()) (settle.Report, error) {
	if s, ok := a.Settler.(*settle.Settler); ok && admitNext != nil {
		return s.RunOverlapping(ctx, chain, a.ID, admitNext)
	}
	return a.Settler.RunOnce(ctx, chain, a.ID)
}

// overlap runs the chains that have a moderate backlog.
type overlap struct {
	running sync.WaitGroup
	memory  *semaphore.Weighted
}

func newOverlap() *overlap { return &overlap{memory: semaphore.NewWeighted(settle.DefaultFetchBytes)} }

// start calls run in the background once the chain's backlog fits, and returns once run has called
// admitNext or ended.
func (o *overlap) start(ctx context.Context, backlog int64, run func(admitNext func())) {
	share := max(backlog, settle.DefaultFetchBytes/overlappingChains)
	if o.memory.Acquire(ctx, share) != nil {
		return // the caller's loop reports the end of ctx
	}
	admitted := make(chan struct{})
	admitNext := sync.OnceFunc(func() { close(admitted) })
	o.running.Go(func() {
		defer o.memory.Release(share)
		defer admitNext()
		run(admitNext)
	})
	<-admitted
}

func (o *overlap) wait() { o.running.Wait() }
