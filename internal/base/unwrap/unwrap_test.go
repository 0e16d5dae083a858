package unwrap

import (
	"context"
	"testing"
	"time"
)

type driver struct{ calls int }

func (d *driver) Now(ctx context.Context) (time.Time, error) {
	d.calls++
	Offer(ctx, d)
	return time.Time{}, nil
}

type ownWrapper struct{ Clock }

func (w ownWrapper) Unwrap() Clock { return w.Clock }

type programWrapper struct{ Clock }

func TestAsCallsOnlyAWrapperWithoutUnwrap(t *testing.T) {
	d := &driver{}
	for calls, c := range []Clock{ownWrapper{ownWrapper{d}}, ownWrapper{programWrapper{ownWrapper{d}}}} {
		got, ok, err := As[*driver](t.Context(), c)
		if got != d || !ok || err != nil || d.calls != calls {
			t.Errorf("got %p, %t, %v after %d calls; want the driver after %d", got, ok, err, d.calls, calls)
		}
	}
}
