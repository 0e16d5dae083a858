package stall

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// After is the time without progress that counts as a stall. It is the time limit of one
// bucket request, and leaves another minute for an alert.
const After = time.Minute

// Watch observes one kind of work. The zero value is idle. It is safe for concurrent use.
type Watch struct {
	mu      sync.Mutex
	running bool
	last    time.Time // of the latest progress

	failure      error // of the latest attempt
	failingSince time.Time
	failedAt     time.Time

	queue  *Queue
	queued int // goroutines that wait in queue
}

type watchKey struct{}

func watchOf(ctx context.Context) *Watch {
	w, _ := ctx.Value(watchKey{}).(*Watch)
	return w
}

// Begin marks the work as running, unless it already is, and returns the context to run it in.
func (w *Watch) Begin(ctx context.Context) context.Context {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.running {
		w.running, w.last = true, time.Now()
	}
	return context.WithValue(ctx, watchKey{}, w)
}

// End marks the work as not running. Its failures stay until Result gets nil.
func (w *Watch) End() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.running = false
}

// Result records the outcome of an attempt.
func (w *Watch) Result(err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	switch {
	case err == nil:
		w.last = now
	case w.failure == nil && w.running:
		w.failingSince = w.last
	case w.failure == nil:
		w.failingSince = now
	}
	w.failure, w.failedAt = err, now
}

// Progress records progress of the work that ctx belongs to, if any.
func Progress(ctx context.Context) {
	if w := watchOf(ctx); w != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.last = time.Now()
	}
}

// Quiet returns the time since the latest progress.
func (w *Watch) Quiet() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Since(w.last)
}

// Stalled describes the stall, or returns "" if there is none.
func (w *Watch) Stalled() string {
	borrowed := w.progressAhead()
	w.mu.Lock()
	defer w.mu.Unlock()
	// A short series of failures does not count against a long attempt that follows it.
	if d := time.Since(w.failingSince); w.failure != nil && d >= After && w.failedAt.Sub(w.failingSince) >= After/2 {
		return fmt.Sprintf("every attempt has failed for %v: %v", d.Round(time.Second), w.failure)
	}
	if d := min(time.Since(w.last), time.Since(borrowed)); w.running && d >= After {
		return fmt.Sprintf("no request to the bucket or the catalog has succeeded for %v", d.Round(time.Second))
	}
	return ""
}

// progressAhead returns the latest progress of the work that w is waiting for, or the zero time.
func (w *Watch) progressAhead() time.Time {
	var holder *Watch
	w.mu.Lock()
	if w.queued > 0 {
		holder = w.queue.holder.Load()
	}
	w.mu.Unlock()
	if holder == nil {
		return time.Time{}
	}
	holder.mu.Lock()
	defer holder.mu.Unlock()
	return holder.last
}

// Queue accompanies a lock, so that waiting for work that progresses is not a stall.
type Queue struct{ holder atomic.Pointer[Watch] }

// Hold records that the work of ctx has acquired the lock.
func (q *Queue) Hold(ctx context.Context) {
	Progress(ctx)
	q.holder.Store(watchOf(ctx))
}

// Wait records that the work of ctx waits for the lock, until done is called.
func (q *Queue) Wait(ctx context.Context) (done func()) {
	w := watchOf(ctx)
	if w == nil {
		return func() {}
	}
	count := func(n int) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.queue, w.queued = q, w.queued+n
	}
	count(1)
	return func() { count(-1) }
}
