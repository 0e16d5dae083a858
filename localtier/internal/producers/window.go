package producers

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/core/partitions"
	"github.com/strandline/strandline/internal/state/formatlevel"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/storage/producerwindow"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/segment"
)

// LocalPatience is how long after a shard's start an ack=local append waits for the window. Such
// appends must continue without the bucket.
const LocalPatience = 5 * time.Second

// ErrRestoring means that the shard cannot tell yet whether it knows a producer.
var ErrRestoring = errors.New("its earlier producers are still being read from the bucket")

// Window is a shard's producer window, with the state of its restore and its checkpoints.
// Call LoadAncestors, Begin and Run in that order. After Begin, the other methods are safe for concurrent use.
type Window struct {
	*shardenv.Env
	shard  Shard
	recent Recent
	opts   Options
	budget *producerwindow.Budget

	evicted   *producerwindow.Window // has its own lock
	ancestors []ancestorEpoch        // newest first; read-only after LoadAncestors
	started   time.Time
	restoring atomic.Bool
	failure   atomic.Pointer[error] // of the last restore or checkpoint

	// The fields below belong to Run.
	inherited *inheritedWindow // nil unless it is restoring
	held      []*closedProducers
	upgraded  bool
	saves     windowSaves
}

// NewWindow returns an empty window.
func NewWindow(env *shardenv.Env, shard Shard, recent Recent, o Options) *Window {
	budget := o.Shared.budget
	return &Window{Env: env, shard: shard, recent: recent, opts: o, budget: budget, evicted: producerwindow.New(budget)}
}

// Admit decides whether the shard can tell now if a request is a retry, and can remember it if not.
// It fails with ErrRestoring until the window is restored, and with partitions.ErrProducerLimit.
func (w *Window) Admit(stream, id string, localAck bool) error {
	if id == "" {
		return nil
	}
	w.evicted.Heard()
	restoring := w.restoring.Load()
	if !restoring && !w.budget.Delays(id) {
		return nil
	}
	if w.recent.Has(id) {
		return nil
	}
	if restoring && w.awaitsRestore(localAck) {
		return ErrRestoring
	}
	if earlier, _ := w.AncestorOf(stream, id); earlier != nil {
		return nil
	}
	if w.budget.Delays(id) && w.recent.Len() >= w.budget.Recent {
		return fmt.Errorf("%w: %s", partitions.ErrProducerLimit, w.limitText())
	}
	return nil
}

func (w *Window) awaitsRestore(localAck bool) bool {
	return !localAck || time.Since(w.started) < LocalPatience
}

func (w *Window) limitText() string {
	return fmt.Sprintf("the writer remembers %d pairs of Kafka producer and partition, so new ones wait until others expire; reuse producers, or add writers", w.budget.Kafka)
}

// Run restores, expires and saves the window. It sleeps until the shard needs one.
func (w *Window) Run(ctx context.Context) {
	defer w.evicted.Close()
	defer w.releaseAncestors()
	if w.restoring.Load() {
		w.restore(ctx)
	} else if !w.awaitUse(ctx) {
		return
	}
	var published segment.ID
	wakeup.Poll{Every: w.budget.Tick()}.Run(ctx, func(ctx context.Context) error {
		if w.shard.StoppedBy() != nil {
			return wakeup.ErrStop
		}
		row := w.shard.ChainRow()
		stuck := w.shard.SealedBytes() > 0 && row.AbsorbedEnd == published
		published = row.AbsorbedEnd
		if w.evicted.Tick(row.NextSeq, !stuck && w.shard.Refusal() == nil) {
			w.expire(ctx)
		}
		w.save(ctx)
		return nil
	})
}

// awaitUse waits until the recent table has evicted a producer. It returns false if ctx ends first.
func (w *Window) awaitUse(ctx context.Context) bool {
	select {
	case <-w.evicted.Used():
		wakeup.Yield(ctx)
		return true
	case <-ctx.Done():
		return false
	}
}

// expire keeps every entry if it cannot read the transactions. The next tick tries again.
func (w *Window) expire(ctx context.Context) {
	open, err := w.opts.OpenTransactions(ctx)
	if err != nil {
		w.Logger.Debug("cannot expire producers; retrying", "chain", w.Chain.String(), "error", err)
		return
	}
	w.evicted.Expire(open)
	if !w.evicted.State().Inherits {
		w.releaseAncestors()
	}
}

// hasCheckpoints reports whether the format level allows them. Older auditors would not advance them.
func (w *Window) hasCheckpoints(ctx context.Context) (bool, error) {
	if w.upgraded {
		return true, nil
	}
	level, err := formatlevel.ReadState(ctx, statetable.Of(w.Catalog))
	w.upgraded = err == nil && level >= formatlevel.Release05
	return w.upgraded, err
}

// failed records the result of a restore or a checkpoint, and logs the first of a series of failures.
func (w *Window) failed(ctx context.Context, err error) bool {
	if err != nil && ctx.Err() == nil && w.lastFailure() == nil {
		w.Logger.Warn("cannot read or save the producer window; retrying", "chain", w.Chain.String(), "error", err)
	}
	w.failure.Store(&err)
	return err != nil
}

func (w *Window) lastFailure() error {
	if err := w.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Status returns ShardStatus.ProducerWindow and ProducerWarning.
func (w *Window) Status() (length time.Duration, warning string) {
	limits := w.budget
	length = w.evicted.State().Length
	if w.restoring.Load() && time.Since(w.started) >= LocalPatience {
		length = 0
	}
	switch err := w.lastFailure(); {
	case err != nil:
		warning = fmt.Sprintf("shard %d cannot read or save its producer window, which delays new producers after a restart or failover; check the bucket, and the writer's access to %s (%v)",
			w.Chain.Shard, segment.ProducersPrefix, err)
	case limits.Full():
		warning = w.limitText()
	case length < limits.Time:
		warning = fmt.Sprintf("shard %d recognises retries for %v instead of %v, and may store later ones twice; use named producers instead of idempotency keys, add writers, or run strandline upgrade if you have not",
			w.Chain.Shard, length, limits.Time)
	}
	return length, warning
}
