package settle

import (
	"context"

	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/catalog"
	stalls "github.com/strandline/strandline/internal/base/stall"
)

// largeBatchRefs is the number of refs, some 30 MB of memory, above which a batch is large.
const largeBatchRefs = 10_000

// admission bounds the memory that a Settler spends on refs. The catalog bounds one batch,
// but an auditor runs a dozen at once, so large batches take turns. Small ones do not wait
// for them to finish.
type admission struct {
	largeRefs int
	large     *semaphore.Weighted // held while a large batch runs
	loading   *semaphore.Weighted // held while the refs of packs, of unknown number, are loaded
	queue     stalls.Queue        // of large
}

func newAdmission() *admission {
	return &admission{largeRefs: largeBatchRefs, large: semaphore.NewWeighted(1), loading: semaphore.NewWeighted(1)}
}

// admit plans a batch and waits until it may run; the caller calls done afterwards. A batch
// that has to wait drops its plan, which is what takes the memory, and plans again.
func (a *admission) admit(ctx context.Context, l *lease, plan func() (batch, error)) (b batch, done func(), err error) {
	if b, err = plan(); err != nil || b.refs() <= a.largeRefs {
		return b, func() {}, err
	}
	done = func() { a.large.Release(1) }
	if a.large.TryAcquire(1) {
		a.queue.Hold(ctx)
		return b, done, nil
	}
	if err := a.wait(ctx, l); err != nil {
		return batch{}, nil, err
	}
	if b, err = plan(); err != nil {
		done()
		return batch{}, nil, err
	}
	return b, done, nil
}

// wait acquires the turn of a large batch and keeps the lease meanwhile.
func (a *admission) wait(ctx context.Context, l *lease) error {
	ctx, cancel := context.WithCancelCause(ctx)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		l.hold(ctx, cancel)
	}()
	defer a.queue.Wait(ctx)()
	err := a.large.Acquire(ctx, 1)
	if err != nil {
		err = context.Cause(ctx)
	} else {
		a.queue.Hold(ctx)
	}
	cancel(nil)
	<-stopped
	return err
}

func (b *batch) refs() (n int) {
	for _, j := range b.jobs {
		j.each(func(*catalog.Ref) { n++ })
	}
	return n
}
