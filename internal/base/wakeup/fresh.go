package wakeup

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
)

// ErrNoTurn means that a caller's context ended while another caller's check was running.
var ErrNoTurn = errors.New("an earlier check has not finished")

// Fresh lets concurrent callers share the result of a check, but only of one that began after each of them arrived.
type Fresh[T any] struct {
	begun atomic.Uint64

	turn   chan struct{} // capacity 1; guards the fields below
	passed uint64        // the number of the latest successful check
	result T
}

// NewFresh returns a Fresh without a result.
func NewFresh[T any]() *Fresh[T] { return &Fresh[T]{turn: make(chan struct{}, 1)} }

// Do returns such a result, or else runs check. Checks run one at a time, and their errors are not shared.
func (f *Fresh[T]) Do(ctx context.Context, check func() (T, error)) (result T, _ error) {
	Yield(ctx)
	earlier := f.begun.Load()
	select {
	case f.turn <- struct{}{}:
		defer func() { <-f.turn }()
		Yield(ctx)
	case <-ctx.Done():
		return result, fmt.Errorf("%w: %w", ErrNoTurn, context.Cause(ctx))
	}
	if f.passed > earlier {
		return f.result, nil
	}
	number := f.begun.Add(1)
	result, err := check()
	if err != nil {
		return result, err
	}
	f.passed, f.result = number, result
	return result, nil
}
