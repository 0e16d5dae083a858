package topics

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/objstore"
)

// ProducerLimitDelay paces the retries of a producer that the writer has no space for. Some
// clients count their attempts, and would use them up in under a second.
const ProducerLimitDelay = 5 * time.Second

const (
	// stalledAfter is how long a request takes before its producer counts as waiting.
	stalledAfter = time.Second
	// retriedWithin covers a client's backoff after a request has failed.
	retriedWithin = 3 * time.Second
	// longestWait is far above the clients' request timeouts, so nobody waits for an older request.
	longestWait = 10 * time.Minute
)

// Waits tracks the transactional producers that this process keeps waiting, whatever the cause.
// Their timeouts do not count that time. The zero value is ready, and safe for concurrent use.
type Waits struct {
	mu       sync.Mutex
	inFlight map[*producerWait]struct{}
	failed   map[string]time.Time // by transactional ID: when the client gets the error
}

type producerWait struct {
	id    string
	since time.Time
}

// Waits returns the tracker that Produce and the transaction coordinator share.
func (s *Service) Waits() *Waits { return &s.transactions.waits }

// Begin notes a request of a transactional ID. Call end with its result.
func (w *Waits) Begin(id string) (end func(error)) {
	request := &producerWait{id, time.Now()}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.inFlight == nil {
		w.inFlight, w.failed = map[*producerWait]struct{}{}, map[string]time.Time{}
	}
	w.inFlight[request] = struct{}{}
	return func(err error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.inFlight, request)
		if errors.Is(err, topic.ErrProducerLimit) {
			w.failed[id] = time.Now().Add(ProducerLimitDelay)
		} else if isOutage(err) {
			w.failed[id] = time.Now()
		}
	}
}

// isOutage reports whether a request has failed through no fault of its sender.
func isOutage(err error) bool {
	if chainread.Moved(err) { // another writer may be ready for the request
		return false
	}
	return chainread.IsOutage(err) || broker.Rejected(err) ||
		chainread.IsAny(err, topic.ErrUncertain, broker.ErrUnpublished, catalog.ErrNoSpace, objstore.ErrAmbiguous, objstore.ErrDenied)
}

// Stalled returns the IDs with a slow request, or one that has just failed. It forgets older failures.
func (w *Waits) Stalled() map[string]bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.failed, func(_ string, at time.Time) bool { return time.Since(at) > retriedWithin })
	stalled := map[string]bool{}
	for id := range w.failed {
		stalled[id] = true
	}
	for request := range w.inFlight {
		if age := time.Since(request.since); age > longestWait {
			delete(w.inFlight, request)
		} else if age >= stalledAfter {
			stalled[request.id] = true
		}
	}
	return stalled
}

// trackedBatch ends its request in Waits once it has a result.
type trackedBatch struct {
	topic.Pending
	end func(error)
}

func (b trackedBatch) Wait(ctx context.Context) (int64, error) {
	offset, err := b.Pending.Wait(ctx)
	b.end(err)
	return offset, err
}
