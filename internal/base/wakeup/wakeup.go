package wakeup

import (
	"context"
	"time"
)

// Task identifies a goroutine, or a group of them, to the simulator. The zero value does nothing.
type Task struct {
	// Name is the same in every run of a seed.
	Name string
	// Await returns when it is the calling goroutine's turn.
	Await func(name string)
}

type taskKey struct{}

// Of returns the task of a context.
func Of(ctx context.Context) Task {
	t, _ := ctx.Value(taskKey{}).(Task)
	return t
}

// Start returns a context for a part of the task. The name distinguishes it from the other parts.
func (t Task) Start(ctx context.Context, name string) context.Context {
	if t.Await == nil {
		return ctx
	}
	t.Name += "/" + name
	return context.WithValue(ctx, taskKey{}, t)
}

// Yield waits for the calling goroutine's turn. The caller must not hold a mutex.
func Yield(ctx context.Context) {
	if t := Of(ctx); t.Await != nil {
		t.Await(t.Name)
	}
}

// Sleep waits for a duration and then for the goroutine's turn. It fails if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	err := Wait(ctx, d)
	if err == nil {
		Yield(ctx)
	}
	return err
}

// Wait is Sleep without the turn, for callers whose order does not matter.
func Wait(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// Closed reports, without waiting, whether a channel that nothing is sent on has been closed.
func Closed(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return false
	}
}
