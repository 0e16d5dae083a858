package memlimit

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestPoolStarvesNoRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(80)
		grow := func(what string, held, total int64, want bool) {
			t.Helper()
			if got := p.Grow(nil, held, total); got != want {
				t.Errorf("%s: admitted %v, want %v", what, got, want)
			}
		}
		grow("slow request", 0, 20, true)
		grow("large request that times out", 0, 200, false)
		go grow("its immediate retry", 0, 200, false)
		synctest.Wait()
		grow("small request during the backoff", 0, 5, true)

		time.Sleep(poolBackoff)
		go grow("its later retry", 0, 200, true)
		synctest.Wait()
		grow("small request during the wait", 0, 5, false)
		grow("second waiter", 20, 200, false)
		p.Shrink(nil, 20, 0)
		synctest.Wait()
		grow("small request alongside the large one", 5, 10, true)
		grow("small request in a full pool", 0, 1, false)
		grow("further growth of the large one", 200, 300, true)
		p.Shrink(nil, 300, 0)
		p.Shrink(nil, 10, 0)
		if !p.TryAcquire(nil, p.Size) {
			t.Error("memory was not released")
		}
	})
}
