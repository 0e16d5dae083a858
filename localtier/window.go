package localtier

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/segment"
)

// admitBatch is for a Kafka batch. It fails with a *BackpressureError until the window is restored,
// and with partitions.ErrProducerLimit.
func (r *retryChecker) admitBatch(q *request) error {
	if q.Producer.ID == "" {
		return nil
	}
	if err := r.window.Ready(q.Producer.ID); err != nil {
		return &BackpressureError{Chain: r.Chain, Reason: err.Error(), RetryAfter: retryFlush}
	}
	return r.window.Admit(q.stream, q.Producer.ID)
}

// retryFullWindow paces new senders. Entries expire only twice a minute.
const retryFullWindow = time.Second

// admitEntry fails with a *BackpressureError if a native append needs a new entry, and the window is full.
func (r *retryChecker) admitEntry(stream, name string) error {
	if err := r.window.Admit(stream, name); err != nil {
		return &BackpressureError{Chain: r.Chain, Reason: err.Error(), RetryAfter: retryFullWindow}
	}
	return nil
}

// awaitWindow waits until the shard can tell whether a producer's append is a retry.
func (r *retryChecker) awaitWindow(ctx context.Context, producer string) error {
	for {
		if err := r.shard.Refusal(); err != nil {
			return err
		}
		if ready := r.window.Ready(producer) == nil; ready {
			return nil
		}
		if !pause(ctx, retryFlush) {
			return fmt.Errorf("wait for the producer window of chain %s: %w", r.Chain, context.Cause(ctx))
		}
	}
}

// pauseInOutage is a backoff that stays short, so that the end of an outage is noticed soon.
func (c Config) pauseInOutage(ctx context.Context, tries int, failed error) bool {
	c.MaxBackoff = c.outageBackoff
	return pause(ctx, backoff(c, tries, failed))
}

// recentProducers implements producers.Recent and salvage.Recent, which document its methods.
type recentProducers struct {
	carried   *carried
	sequencer *sequencer
}

func (r recentProducers) Last(id string) (segment.Producer, bool) {
	last, known, _ := r.carried.producer(id)
	return last, known
}

func (r recentProducers) List() []segment.Producer {
	r.carried.mu.Lock()
	defer r.carried.mu.Unlock()
	return r.carried.listProducers()
}

func (r recentProducers) Len() int { return r.carried.producerCount() }

func (r recentProducers) Has(id string) bool {
	_, known, _ := r.carried.producer(id)
	return known
}

func (r recentProducers) Durable() (producerwindow.Recent, segment.Seq) {
	r.sequencer.mu.Lock() // so that carried has every queued frame
	defer r.sequencer.mu.Unlock()
	return r.carried.recent(r.sequencer.WAL().State().DurableNext)
}

func (r recentProducers) EvictInto(window *producerwindow.Window, limit int) {
	r.carried.evictInto(window, limit)
}
