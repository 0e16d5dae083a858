package localtier

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/segment"
)

// admitProducer is for a Kafka batch. It fails with a *BackpressureError until the window is restored,
// and with partitions.ErrProducerLimit.
func (s *shardLog) admitProducer(q *request) error {
	if q.Producer.ID == "" {
		return nil
	}
	if err := s.producers.Ready(q.Producer.ID); err != nil {
		return &BackpressureError{Chain: s.chain, Reason: err.Error(), RetryAfter: retryFlush}
	}
	return s.producers.Admit(q.stream, q.Producer.ID)
}

// retryFullWindow paces new senders. Entries expire only twice a minute.
const retryFullWindow = time.Second

// admitEntry fails with a *BackpressureError if a native append needs a new entry, and the window is full.
func (s *shardLog) admitEntry(stream, name string) error {
	if err := s.producers.Admit(stream, name); err != nil {
		return &BackpressureError{Chain: s.chain, Reason: err.Error(), RetryAfter: retryFullWindow}
	}
	return nil
}

// awaitWindow waits until the shard can tell whether a producer's append is a retry.
func (s *shardLog) awaitWindow(ctx context.Context, producer string) error {
	for {
		if err := s.refusal(); err != nil {
			return err
		}
		if ready := s.producers.Ready(producer) == nil; ready {
			return nil
		}
		if !pause(ctx, retryFlush) {
			return fmt.Errorf("wait for the producer window of chain %s: %w", s.chain, context.Cause(ctx))
		}
	}
}

// pauseInOutage is a backoff that stays short, so that the end of an outage is noticed soon.
func (c Config) pauseInOutage(ctx context.Context, tries int, failed error) bool {
	c.MaxBackoff = c.outageBackoff
	return pause(ctx, backoff(c, tries, failed))
}

// recentProducers implements producers.Recent, which documents its methods.
type recentProducers struct{ s *shardLog }

func (r recentProducers) Len() int { return r.s.carried.producerCount() }

func (r recentProducers) Has(id string) bool {
	_, known, _ := r.s.carried.producer(id)
	return known
}

func (r recentProducers) Durable() (producerwindow.Recent, segment.Seq) {
	r.s.number.Lock() // so that carried has every queued frame
	defer r.s.number.Unlock()
	return r.s.carried.recent(r.s.wal.State().DurableNext)
}

func (r recentProducers) EvictInto(window *producerwindow.Window, limit int) {
	r.s.carried.evictInto(window, limit)
}
