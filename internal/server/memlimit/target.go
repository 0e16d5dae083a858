package memlimit

import (
	"cmp"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

// targetPercent lets a small heap use the room below its target, so that it is collected less often.
const targetPercent = 400

// target is a soft limit that follows the live heap.
type target struct {
	least, most Heap
	percent     int // the collector's setting before the target

	mu      sync.Mutex
	stopped bool
}

// Target makes h the soft limit of a command whose live data grows with its input. If that data
// outgrows h, the limit rises with it, because the collector would otherwise run continuously.
// It never exceeds the current limit, which stop restores.
func (h Heap) Target() (stop func()) {
	t := &target{least: h, most: cmp.Or(Current(), math.MaxInt64)}
	t.percent = debug.SetGCPercent(targetPercent)
	if os.Getenv("GOGC") != "" {
		debug.SetGCPercent(t.percent)
	}
	t.adjust()
	return t.stop
}

// limit leaves room for garbage of at least a quarter of the live data. For a large heap it
// approaches Go's default, which is as much garbage as live data.
func (t *target) limit(live Heap) Heap {
	return min(max(t.least, live+live/4, 2*live-t.least), t.most)
}

// adjust sets the limit now, and again after the next collection.
func (t *target) adjust() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped {
		return
	}
	t.limit(liveHeap()).Apply()
	// Unlike a small object without pointers, this one is freed on its own.
	runtime.AddCleanup(new(*byte), (*target).adjust, t)
}

func (t *target) stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	t.most.Apply()
	debug.SetGCPercent(t.percent)
}

// liveHeap returns the memory that counts against the limit and that a collection cannot free.
func liveHeap() (live Heap) {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/heap/stacks:bytes"},
		{Name: "/memory/classes/metadata/other:bytes"},
	}
	metrics.Read(samples)
	for _, s := range samples {
		live += Heap(s.Value.Uint64())
	}
	return live
}
