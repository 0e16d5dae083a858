package settle

import (
	"context"

	"golang.org/x/sync/semaphore"

	"github.com/strandline/strandline/catalog"
	stalls "github.com/strandline/strandline/internal/base/stall"
)

// largeBatchRefs is the number of refs, some 30 MB of memory, above which a batch is large.
const largeBatchRefs = 10_000

// bulkMergeBytes is the size above which pack merges run one at a time and spool most of their sources.
// Evenly loaded shards reach each generation together, and each merge would fill its own buffers.
const bulkMergeBytes = 8 << 20

// A batch takes a whole turn, or half of one if it is moderate.
const halfTurn, wholeTurn = 1, 2

// turn admits one batch at a time, or two moderate ones.
type turn struct {
	*semaphore.Weighted
	queue stalls.Queue
}

func newTurn() *turn { return &turn{Weighted: semaphore.NewWeighted(wholeTurn)} }

// admission bounds the memory that a Settler spends on refs. The catalog bounds one batch,
// but an auditor runs a dozen at once, so large batches take turns. Small ones do not wait
// for them to finish.
type admission struct {
	largeRefs int
	lowMemory bool                // no batch is moderate
	large     *turn               // held while a large batch runs
	bulk      *turn               // held while a bulk merge runs
	loading   *semaphore.Weighted // held while the refs of packs, of unknown number, are loaded
}

func newAdmission(cfg *Config) *admission {
	return &admission{
		largeRefs: largeBatchRefs, lowMemory: cfg.FetchBytes < DefaultFetchBytes,
		large: newTurn(), bulk: newTurn(), loading: semaphore.NewWeighted(1),
	}
}

// hugeRefs is exceeded only after a backlog, or with tens of thousands of streams on a shard.
func (a *admission) hugeRefs() int { return 3 * a.largeRefs }

// isModerate reports whether a batch of slots needs at most half the memory of the largest one.
func (a *admission) isModerate(b *batch) bool {
	if a.lowMemory || len(b.slots) == 0 {
		return false
	}
	return b.refs() <= catalog.DefaultWindowRefs/2 && b.storedBytes() <= DefaultFetchBytes/2
}

// turnOf returns nil for a batch that need not wait. A bulk merge can take minutes, during which slots
// must still be settled, so it counts as large only with several times the refs.
func (a *admission) turnOf(b *batch) *turn {
	switch refs := b.refs(); {
	case b.bulk && refs <= a.hugeRefs():
		return a.bulk
	case refs > a.largeRefs:
		return a.large
	}
	return nil
}

// admit plans a batch and waits until it may run; the caller calls done afterwards. A batch
// that has to wait drops its plan, which is what takes the memory, and plans again.
func (a *admission) admit(ctx context.Context, l *lease, plan func() (batch, error)) (b batch, done func(), err error) {
	if b, err = plan(); err != nil {
		return batch{}, nil, err
	}
	t := a.turnOf(&b)
	if t == nil {
		return b, func() {}, nil
	}
	share := a.shareOf(&b)
	done = func() { t.Release(share) }
	if t.TryAcquire(share) {
		t.queue.Hold(ctx)
		return b, done, nil
	}
	if err := t.wait(ctx, l); err != nil {
		return batch{}, nil, err
	}
	if b, err = plan(); err != nil {
		t.Release(wholeTurn)
		return batch{}, nil, err
	}
	share = a.shareOf(&b)
	t.Release(wholeTurn - share)
	return b, done, nil
}

func (a *admission) shareOf(b *batch) int64 {
	if a.isModerate(b) {
		return halfTurn
	}
	return wholeTurn
}

// wait acquires the whole turn, since the next plan may be larger, and keeps the lease meanwhile.
func (t *turn) wait(ctx context.Context, l *lease) error {
	ctx, cancel := context.WithCancelCause(ctx)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		l.hold(ctx, cancel)
	}()
	defer t.queue.Wait(ctx)()
	err := t.Acquire(ctx, wholeTurn)
	if err != nil {
		err = context.Cause(ctx)
	} else {
		t.queue.Hold(ctx)
	}
	cancel(nil)
	<-stopped
	return err
}

func (b *batch) storedBytes() (n int64) {
	for _, j := range b.jobs {
		j.each(func(r *catalog.Ref) { n += r.Stored })
	}
	return n
}

func (b *batch) refs() (n int) {
	for _, j := range b.jobs {
		j.each(func(*catalog.Ref) { n++ })
	}
	return n
}
