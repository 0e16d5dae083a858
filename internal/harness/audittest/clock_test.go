package audittest

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Each of an auditor's loops advances the clock when it waits.
func TestClockDoesNotMoveWhileRefsAreRecorded(t *testing.T) {
	c := NewClock()
	var moved atomic.Int64
	c.around = func() {
		before := c.Now()
		runtime.Gosched()
		if !c.Now().Equal(before) {
			moved.Add(1)
		}
	}
	var wg sync.WaitGroup
	for range 100 {
		wg.Go(func() { c.Advance(time.Minute) })
	}
	wg.Wait()
	if n := moved.Load(); n > 0 {
		t.Errorf("the clock moved during %d recordings", n)
	}
}
