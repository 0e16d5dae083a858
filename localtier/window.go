package localtier

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/core/partitions"
	"github.com/strandline/strandline/internal/state/formatlevel"
	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/storage/producerwindow"
	"github.com/strandline/strandline/segment"
)

// localPatience is how long after a shard's start an ack=local append waits for the window. Such
// appends must continue without the bucket.
const localPatience = 5 * time.Second

// shardWindow is a shard's producer window, with the state of its restore and its checkpoints.
type shardWindow struct {
	*producerwindow.Window
	started   time.Time
	restoring atomic.Bool
	failure   lastError // of the last restore or checkpoint

	// The fields below belong to windowLoop.
	inherited *inheritedWindow // nil unless it is restoring
	held      []*closedProducers
	upgraded  bool
	saves     windowSaves
}

// admitProducer decides whether the shard can tell now if a request is a retry, and can remember it if not.
// It fails with a *BackpressureError until the window is restored, and with partitions.ErrProducerLimit.
func (s *shardLog) admitProducer(q *request) error {
	id := q.Producer.ID
	if id == "" {
		return nil
	}
	s.producers.Heard()
	restoring := s.producers.restoring.Load()
	if !restoring && !s.limits.windows.Delays(id) {
		return nil
	}
	if _, known, _ := s.carried.producer(id); known {
		return nil
	}
	if restoring && s.awaitsWindow(q.Ack) {
		return &BackpressureError{Chain: s.chain, Reason: "its earlier producers are still being read from the bucket", RetryAfter: retryFlush}
	}
	if earlier, _ := s.ancestorOf(q.stream, id); earlier != nil {
		return nil
	}
	if s.limits.windows.Delays(id) && s.carried.producerCount() >= s.limits.windows.Recent {
		return fmt.Errorf("%w: %s", partitions.ErrProducerLimit, s.producerLimitText())
	}
	return nil
}

// awaitAdmission is admitProducer for a native append, which waits instead of failing.
func (s *shardLog) awaitAdmission(ctx context.Context, q *request) error {
	for {
		if err := s.refusal(); err != nil {
			return err
		}
		if admitted := s.admitProducer(q) == nil; admitted {
			return nil
		}
		if !pause(ctx, retryFlush) {
			return fmt.Errorf("wait for the producer window of chain %s: %w", s.chain, context.Cause(ctx))
		}
	}
}

func (s *shardLog) awaitsWindow(ack Ack) bool {
	return ack != AckLocal || time.Since(s.producers.started) < localPatience
}

func (s *shardLog) producerLimitText() string {
	return fmt.Sprintf("the writer remembers %d pairs of Kafka producer and partition, so new ones wait until others expire; reuse producers, or add writers", s.limits.windows.Kafka)
}

// windowLoop restores, expires and saves the window. It sleeps until the shard needs one.
func (s *shardLog) windowLoop(ctx context.Context) {
	w := &s.producers
	defer w.Close()
	defer s.releaseAncestors()
	if w.restoring.Load() {
		s.restoreWindow(ctx)
	} else if awaitClosed(ctx, w.Used()) != nil {
		return
	}
	var published segment.ID
	wakeup.Poll{Every: s.limits.windows.Tick()}.Run(ctx, func(ctx context.Context) error {
		if s.isStopped() {
			return wakeup.ErrStop
		}
		row := s.chainRow()
		stuck := s.progress.sealedBytes.Load() > 0 && row.AbsorbedEnd == published
		if published = row.AbsorbedEnd; w.Tick(row.NextSeq, !stuck && s.refusal() == nil) {
			s.expireWindow(ctx)
		}
		s.saveWindow(ctx)
		return nil
	})
}

// expireWindow keeps every entry if it cannot read the transactions. The next tick tries again.
func (s *shardLog) expireWindow(ctx context.Context) {
	open, err := s.partitions.OpenTransactions(ctx)
	if err != nil {
		s.log.Debug("cannot expire producers; retrying", "chain", s.chain.String(), "error", err)
		return
	}
	s.producers.Expire(open)
	if !s.producers.State().Inherits {
		s.releaseAncestors()
	}
}

// hasCheckpoints reports whether the format level allows them. Older auditors would not advance them.
func (s *shardLog) hasCheckpoints(ctx context.Context) (bool, error) {
	if s.producers.upgraded {
		return true, nil
	}
	level, err := formatlevel.ReadState(ctx, statetable.Of(s.catalog))
	s.producers.upgraded = err == nil && level >= formatlevel.Release05
	return s.producers.upgraded, err
}

// windowFailed records the result of a restore or a checkpoint, and logs the first of a series of failures.
func (s *shardLog) windowFailed(ctx context.Context, err error) bool {
	if err != nil && ctx.Err() == nil && s.producers.failure.get() == nil {
		s.log.Warn("cannot read or save the producer window; retrying", "chain", s.chain.String(), "error", err)
	}
	s.producers.failure.set(err)
	return err != nil
}

// windowStatus returns ShardStatus.ProducerWindow and ProducerWarning.
func (s *shardLog) windowStatus() (length time.Duration, warning string) {
	w, limits := &s.producers, s.limits.windows
	length = w.State().Length
	if w.restoring.Load() && !s.awaitsWindow(AckLocal) {
		length = 0
	}
	switch err := w.failure.get(); {
	case err != nil:
		warning = fmt.Sprintf("shard %d cannot read or save its producer window, which delays new producers after a restart or failover; check the bucket, and the writer's access to %s (%v)",
			s.chain.Shard, segment.ProducersPrefix, err)
	case limits.Full():
		warning = s.producerLimitText()
	case length < limits.Time:
		warning = fmt.Sprintf("shard %d recognises retries for %v instead of %v, and may store later ones twice; use named producers instead of idempotency keys, add writers, or run strandline upgrade if you have not",
			s.chain.Shard, length, limits.Time)
	}
	return length, warning
}
