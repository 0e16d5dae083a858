package producers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/kafka/stored/partitions"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/localtier/internal/shardenv"
	"github.com/strandline/strandline/segment"
)

// errRestoring means that the shard cannot tell yet whether it knows a producer.
var errRestoring = errors.New("its earlier producers are still being read from the bucket")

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
	restoring atomic.Bool
	failure   atomic.Pointer[error] // of the last restore or checkpoint

	// The fields below belong to Run.
	inherited *inheritedWindow // nil unless it is restoring
	held      []*closedProducers
	saves     windowSaves
}

// NewWindow returns an empty window.
func NewWindow(env *shardenv.Env, shard Shard, recent Recent, o Options) *Window {
	budget := o.Shared.budget
	return &Window{Env: env, shard: shard, recent: recent, opts: o, budget: budget, evicted: producerwindow.New(budget)}
}

// Ready fails with errRestoring unless the shard can tell now whether a producer's request is a retry.
func (w *Window) Ready(id string) error {
	w.evicted.Heard()
	if w.restoring.Load() && !w.recent.Has(id) {
		return errRestoring
	}
	return nil
}

// Admit fails with partitions.ErrProducerLimit if the producer is new, and the writer has no space to remember it.
func (w *Window) Admit(stream, id string) error {
	if !w.budget.Delays(id) || w.recent.Len() < w.budget.Recent || w.recent.Has(id) {
		return nil
	}
	if earlier, _ := w.AncestorOf(stream, id); earlier != nil {
		return nil
	}
	return fmt.Errorf("%w: %s", partitions.ErrProducerLimit, w.limitText())
}

// limitText names each limit that is reached.
func (w *Window) limitText() string {
	var reached []string
	if w.budget.KafkaFull() {
		reached = append(reached, fmt.Sprintf("%d pairs of Kafka producer and partition", w.budget.Kafka))
	}
	if w.budget.NativeFull() {
		reached = append(reached, fmt.Sprintf("%d idempotency keys and producers", w.budget.Native))
	}
	return fmt.Sprintf("the writer remembers %s, so new ones wait until others expire; reuse producers, send larger requests, or add writers",
		cmp.Or(strings.Join(reached, " and "), "too many producers"))
}

// SharesEntries reports whether the batches of a request share one entry. They do once one of the
// writer's shards has filled its recent table. Until then, separate entries answer a retry without a search.
func (w *Window) SharesEntries() bool { return w.opts.Shared.sharesEntries.Load() }

// Run restores, expires and saves the window. It sleeps until the shard needs one.
func (w *Window) Run(ctx context.Context) {
	defer w.evicted.Close()
	defer w.releaseAncestors()
	if w.restoring.Load() {
		w.restore(ctx)
	} else if !w.awaitUse(ctx) {
		return
	}
	w.opts.Shared.sharesEntries.Store(true)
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
	switch err := w.lastFailure(); {
	case err != nil:
		warning = fmt.Sprintf("shard %d cannot read or save its producer window, which delays new producers after a restart or failover; check the bucket, and the writer's access to %s (%v)",
			w.Chain.Shard, segment.ProducersPrefix, err)
	case limits.KafkaFull(), limits.NativeFull():
		warning = w.limitText()
	case length < limits.Time:
		warning = fmt.Sprintf("shard %d recognises retries for %v instead of %v, because it could not restore its earlier producers; run strandline fsck",
			w.Chain.Shard, length, limits.Time)
	}
	return length, warning
}
