package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// Shutdown bounds the end of a service as a whole, from the signal or the fault on: what
// heeds no deadline (a lock of SQLite that somebody else holds, a disk that hangs) is
// left behind with the process. A crash at any of its steps loses nothing, and so does this.
type Shutdown struct {
	limit time.Duration
	log   *slog.Logger
	begun chan struct{} // closed once the way out has begun

	mu    sync.Mutex // by, doing, left
	by    time.Time  // when it has to be over; zero until it begins
	doing string
	left  error // what steps said that they could not do
}

// NewShutdown returns a Shutdown that has not begun.
func NewShutdown(limit time.Duration, log *slog.Logger) *Shutdown {
	return &Shutdown{limit: limit, log: log, begun: make(chan struct{}), doing: "starting"}
}

// reserve is kept of the limit for closing what was opened: a step that heeds its deadline
// then still says what it could not do.
func (o *Shutdown) reserve() time.Duration { return min(o.limit/10, 2*time.Second) }

// Begin starts the clock; only its first call does. It returns when the steps have to be over.
func (o *Shutdown) Begin() (steps time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.by.IsZero() {
		o.by = time.Now().Add(o.limit)
		close(o.begun)
	}
	return o.by.Add(-o.reserve())
}

// over is when the process has to be gone.
func (o *Shutdown) over() time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.by
}

// Step says what is being done from now on.
func (o *Shutdown) Step(doing string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.doing = doing
}

// leave takes down what a step could not do, and tells the log: the error itself comes last.
func (o *Shutdown) leave(err error) error {
	if err == nil {
		return nil
	}
	o.mu.Lock()
	o.left = errors.Join(o.left, err)
	o.mu.Unlock()
	o.log.Warn("graceful shutdown was incomplete", "error", err, "next", nextStart)
	return err
}

// nextStart holds for every service: those without a disk of their own left nothing on it.
const nextStart = "nothing acknowledged is lost: unpublished rows are on this disk, and the next start with the same --dir uploads them; an unreleased lease does not block that start"

// TimeoutError is the end of a shutdown that took all of its time.
type TimeoutError struct{ err error }

func (e *TimeoutError) Error() string { return e.err.Error() }
func (e *TimeoutError) Unwrap() error { return e.err }

// cut is how a way out ends that took all of its time.
func (o *Shutdown) cut() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.log.Error("graceful shutdown timed out", "while", o.doing, "limit", o.limit.String(), "next", nextStart)
	err := fmt.Errorf("--shutdown-timeout %v expired while %s; %s", o.limit, o.doing, nextStart)
	return &TimeoutError{errors.Join(o.left, err)}
}

// Bound runs a service from its opening to its closing. It returns with the service, or with
// a *TimeoutError once the shutdown has taken all of its time: the process then has to end.
func (o *Shutdown) Bound(ctx context.Context, service func() error) error {
	defer context.AfterFunc(ctx, func() { o.Begin() })()
	done := make(chan error, 1)
	go func() { done <- service() }() // waited for, unless the process ends without it
	select {
	case err := <-done:
		return err
	case <-o.begun:
	}
	timer := time.NewTimer(time.Until(o.over()))
	defer timer.Stop()
	select {
	case err := <-done:
		return err
	case <-timer.C:
		return o.cut()
	}
}
