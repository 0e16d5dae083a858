package unwrap

import (
	"context"
	"time"
)

// Clock is the method that the catalog interfaces have in common.
type Clock interface {
	Now(ctx context.Context) (time.Time, error)
}

type requestKey struct{}

// As returns c as a T or, failing that, the built-in catalog that c wraps. It reports false for
// another implementation, and for a wrapper that does not pass its context on.
func As[T, C any](ctx context.Context, c C) (t T, ok bool, err error) {
	if t, ok = any(c).(T); ok {
		return t, true, nil
	}
	clock, ok := any(c).(Clock)
	if !ok {
		return t, false, nil
	}
	found := make(chan Clock, 1)
	if _, err := clock.Now(context.WithValue(ctx, requestKey{}, found)); err != nil {
		return t, false, err
	}
	select {
	case inner := <-found:
		t, ok = inner.(T)
		return t, ok, nil
	default:
		return t, false, nil
	}
}

// Offer answers As. A built-in catalog calls it in its Now method.
func Offer(ctx context.Context, c Clock) {
	found, _ := ctx.Value(requestKey{}).(chan Clock)
	select {
	case found <- c:
	default:
	}
}
