package localtier

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/storage/producerwindow"
	"github.com/strandline/strandline/localtier/internal/producers"
	"github.com/strandline/strandline/segment"
)

// admitProducer fails with a *BackpressureError until the window is restored, and with partitions.ErrProducerLimit.
func (s *shardLog) admitProducer(q *request) error {
	err := s.producers.Admit(q.stream, q.Producer.ID, q.Ack == AckLocal)
	if errors.Is(err, producers.ErrRestoring) {
		return &BackpressureError{Chain: s.chain, Reason: err.Error(), RetryAfter: retryFlush}
	}
	return err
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
