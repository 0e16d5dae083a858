package tuning

import (
	"flag"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
)

const (
	gcPercent = 400 // tests allocate much and keep little

	// A new goroutine's stack has the average size in use at the last collection, rounded up to a
	// power of two. These goroutines hold that at 32 KiB, the largest size that the runtime caches.
	// Otherwise, tests with many short goroutines spend up to a fifth of their time copying stacks.
	idleGoroutines = 512
	idleStackBytes = 28 << 10
)

// Tests is a testing.M that runs with the tuning. goleak.VerifyTestMain accepts it.
type Tests struct{ M *testing.M }

// Run runs the tests and returns their exit code. Benchmarks keep the runtime's defaults.
func (t Tests) Run() int {
	flag.Parse()
	if flag.Lookup("test.bench").Value.String() != "" {
		return t.M.Run()
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	release := enlargeStacks()
	defer release()
	return t.M.Run()
}

// enlargeStacks takes effect at the next collection.
func enlargeStacks() (release func()) {
	var started, ended sync.WaitGroup
	done := make(chan struct{})
	started.Add(idleGoroutines)
	for range idleGoroutines {
		ended.Go(func() {
			var frame [idleStackBytes]byte
			started.Done()
			<-done
			runtime.KeepAlive(&frame)
		})
	}
	started.Wait()
	return func() {
		close(done)
		ended.Wait()
	}
}
