package memlimit

import (
	"math"
	"runtime"
	"runtime/debug"
	"testing"
	"time"
)

func TestTargetLeavesRoomForGarbage(t *testing.T) {
	limits := target{least: 160, most: 3000}
	for live, want := range map[Heap]Heap{0: 160, 128: 160, 160: 200, 1000: 1840, 2000: 3000} {
		if got := limits.limit(live); got != want {
			t.Errorf("the limit for %d live bytes is %d, want %d", live, got, want)
		}
	}
}

func TestTargetFollowsTheLiveHeap(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	collectUntil := func(reached func() bool) {
		t.Helper()
		for range 5000 {
			runtime.GC()
			if reached() {
				return
			}
			time.Sleep(time.Millisecond)
		}
		t.Fatalf("the limit stays at %d", Current())
	}
	const least Heap = 64 << 20
	stop := least.Target()
	defer stop()
	data := make([]byte, 2*least)
	collectUntil(func() bool { return Current() >= 3*least })
	runtime.KeepAlive(data)
	collectUntil(func() bool { return Current() == least })
	stop()
	runtime.GC()
	if got := Current(); got != 0 {
		t.Errorf("the limit after stop is %d, want none", got)
	}
}

func TestTargetKeepsALowerLimit(t *testing.T) {
	const container = 96 << 20
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(container))
	stop := Heap(2 * container).Target()
	during := Current()
	stop()
	if during != container || Current() != container {
		t.Errorf("the limit is %d and then %d, want %d", during, Current(), container)
	}
}
