package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestASharedContextEndsOnlyItsOwnCalls(t *testing.T) {
	t.Parallel()
	// At first most calls are queued, and later they are in flight.
	for _, after := range []time.Duration{0, 4 * gatherTime} {
		synctest.Test(t, func(t *testing.T) {
			d := newFakeDeployment(t, 1)
			c := d.client(Config{})
			c.shards.learn(1, 1)
			d.latency[0] = time.Second
			shared, cancel := context.WithCancelCause(t.Context())
			stopped := errors.New("the job was stopped")
			var cancelled, others sync.WaitGroup
			for i := range 40 {
				ctx, group, want := shared, &cancelled, stopped
				if i >= 30 {
					ctx, group, want = t.Context(), &others, nil
				}
				group.Go(func() {
					_, err := c.Append(ctx, fmt.Sprint("s", i), rowsOf("x"), AppendOptions{})
					if sent := after > 0; !errors.Is(err, want) || want != nil && sent && !errors.Is(err, ErrUnknown) {
						t.Errorf("call %d after %v: got %v, want %v", i, after, err, want)
					}
				})
				synctest.Wait()
			}
			time.Sleep(after)
			synctest.Wait()
			if n := len(c.combiner.shared.callers); n < 20 {
				t.Errorf("%d calls are watched together", n)
			}
			cancel(stopped)
			cancelled.Wait()
			others.Wait()
			c.combiner.running.Wait()
			if b := c.combiner; len(b.shared.callers) != 0 || len(b.lanes) != 0 {
				t.Errorf("%d watched calls and %d lanes with requests remain", len(b.shared.callers), len(b.lanes))
			}
		})
	}
}
