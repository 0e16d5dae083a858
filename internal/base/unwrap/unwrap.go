package unwrap

import (
	"context"
	"time"
)

// Clock is the method that the catalog interfaces have in common.
type Clock interface {
	Now(ctx context.Context) (time.Time, error)
}

// Wrapper is a catalog that passes its calls on to another.
type Wrapper interface {
	Unwrap() Clock
}

// requestKey is a context value because nothing else passes through a wrapper of a released interface.
type requestKey struct{}

// As returns the outermost layer of c that is a T. It makes no call if only Wrappers are in between.
// It reports false for another implementation, and for a wrapper that does not pass its context on.
// A safety check must then keep the data.
func As[T, C any](ctx context.Context, c C) (t T, ok bool, err error) {
	switch layer := any(c).(type) {
	case T:
		return layer, true, nil
	case Wrapper:
		return As[T](ctx, layer.Unwrap())
	case Clock:
		return request[T](ctx, layer)
	}
	return t, false, nil
}

// Find is As for what is optional. It never makes a call, so it only sees through Wrappers.
func Find[T, C any](c C) (t T, ok bool) {
	switch layer := any(c).(type) {
	case T:
		return layer, true
	case Wrapper:
		return Find[T](layer.Unwrap())
	}
	return t, false
}

func request[T any](ctx context.Context, c Clock) (t T, ok bool, err error) {
	found := make(chan T, 1) // a wrapper may call its catalog from another goroutine
	accept := func(layer Clock) {
		if match, ok := layer.(T); ok {
			select {
			case found <- match:
			default:
			}
		}
	}
	if _, err := c.Now(context.WithValue(ctx, requestKey{}, accept)); err != nil {
		return t, false, err
	}
	select {
	case t = <-found:
		return t, true, nil
	default:
		return t, false, nil
	}
}

// Offer answers As. A layer that must be found behind any wrapper calls it in its Now method.
func Offer(ctx context.Context, c Clock) {
	if accept, ok := ctx.Value(requestKey{}).(func(Clock)); ok {
		accept(c)
	}
}
