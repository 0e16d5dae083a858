package objstore_test

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestThrottledRewritePausesNoOtherCall(t *testing.T) {
	t.Parallel()
	for name, retryAfter := range map[string]time.Duration{"bare": 0, "with Retry-After": time.Second} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := &busy{verdict: refuseFor(time.Second, retryAfter)}
				s := busyStore(t, b)
				old, err := b.Driver.Head(t.Context(), "k")
				if err != nil {
					t.Fatal(err)
				}
				rewritten := make(chan error)
				go func() {
					_, err := s.PutIfMatch(t.Context(), "k", []byte("x"), old.ETag)
					rewritten <- err
				}()
				synctest.Wait()
				if _, _, err := s.ReadAll(t.Context(), "k", 1); err != nil {
					t.Error(err)
				}
				if err := <-rewritten; err != nil {
					t.Error(err)
				}
				if c := s.Counters(); c.Held != 0 || c.Throttled != 1 {
					t.Errorf("%d calls were paused and %d throttled, want 0 and 1", c.Held, c.Throttled)
				}
			})
		})
	}
}
