package logcopy

import (
	"context"
	"sync/atomic"
	"time"
)

// budget counts bytes of records in memory. Unlike a semaphore it can be overdrawn, because a
// broker returns a first batch of any size.
type budget struct {
	size  int64
	used  atomic.Int64
	turn  slots // orders the waiters
	freed signal
}

func newBudget(size int64) *budget {
	return &budget{size: size, turn: make(slots, 1), freed: newSignal()}
}

// reserve waits for n bytes, or for the whole budget if that is less.
func (b *budget) reserve(ctx context.Context, n int) error {
	if err := b.turn.acquire(ctx); err != nil {
		return err
	}
	defer b.turn.release()
	for b.used.Load() > max(b.size-int64(n), 0) {
		select {
		case <-b.freed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	b.charge(n)
	return nil
}

// charge counts bytes that are already in memory.
func (b *budget) charge(n int) { b.used.Add(int64(n)) }

func (b *budget) release(n int) {
	b.used.Add(-int64(n))
	b.freed.notify()
}

// slots limits concurrency to its capacity.
type slots chan struct{}

func (s slots) acquire(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s slots) acquireWithin(ctx context.Context, limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return s.acquire(ctx) == nil
}

func (s slots) release() { <-s }

// signal wakes one goroutine, now or when it next waits.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}
