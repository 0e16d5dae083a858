package localtier

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/segment"
)

// lateCancel ends as its caller starts to wait, late enough for the write to have finished too.
type lateCancel struct {
	context.Context
	cancel context.CancelFunc
}

func (c lateCancel) Done() <-chan struct{} {
	time.Sleep(10 * time.Millisecond)
	c.cancel()
	return c.Context.Done()
}

func TestCancelledWaitIsNotAFailedWrite(t *testing.T) {
	t.Parallel()
	a := newWorld(t, 1).open("a")
	defer abandon(t, a)
	for name, change := range map[string]func(ctx context.Context, i int) error{
		"append": func(ctx context.Context, _ int) error {
			_, err := a.Append(ctx, "s", []segment.Row{{Time: 1, Payload: []byte("x")}}, AckLocal)
			return err
		},
		"append of a producer": func(ctx context.Context, i int) error {
			_, err := a.AppendWith(ctx, "s", []segment.Row{{Time: 1, Payload: []byte("x")}}, AppendOptions{Ack: AckLocal, Producer: Producer{ID: "p", Sequence: uint64(i + 1)}})
			return err
		},
	} {
		for i := range 20 {
			ctx, cancel := context.WithCancel(t.Context())
			err := change(lateCancel{ctx, cancel}, i)
			cancel()
			if _, refused := errors.AsType[*BackpressureError](err); refused || err != nil && !errors.Is(err, context.Canceled) {
				t.Fatalf("%s %d: %v", name, i, err)
			}
			if err := change(t.Context(), i); err != nil {
				t.Fatalf("%s after cancellation %d: %v", name, i, err)
			}
		}
	}
}
