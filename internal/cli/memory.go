package cli

import (
	"log/slog"
	"math"
	"os"

	cgroup "github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/spf13/pflag"

	"github.com/strandline/strandline/internal/server/memlimit"
)

const (
	memoryLimitFlag = "memory-limit"
	minMemoryLimit  = 128 << 20

	// batchHeap leaves the rest of 256 MiB for the executable and SQLite.
	batchHeap memlimit.Heap = 160 << 20
	// exportHeap is larger, because an export touches less of both.
	exportHeap memlimit.Heap = 176 << 20
	// partitionedHeap leaves room for the garbage of many short-lived writers, which outruns the collector.
	partitionedHeap memlimit.Heap = 144 << 20
	// bulkHeap leaves the rest of 400 MiB.
	bulkHeap memlimit.Heap = 288 << 20

	// writerSQLiteCache takes 40 MiB with the readers' caches and the driver's overhead. The default
	// takes 320 MiB, and a writer with many streams soon fills it. Its uploads need that memory.
	writerSQLiteCache = 16 << 20
)

// applyContainerLimit does nothing if GOMEMLIMIT is set or no cgroup limit can be read.
func applyContainerLimit() {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	if limit, err := cgroup.FromCgroup(); err == nil && limit > 0 && limit < math.MaxInt64 {
		memlimit.Of(int64(limit)).Apply()
	}
}

// applyMemoryFlag must run before a server opens anything. An invalid value is reported later.
func applyMemoryFlag(flags *pflag.FlagSet) {
	if f := flags.Lookup(memoryLimitFlag); f != nil {
		if limit, ok := f.Value.(*sizeFlag); ok && *limit >= minMemoryLimit {
			memlimit.Of(int64(*limit)).Apply()
		}
	}
}

// ownsProcess is false in tests, which run many commands in one process.
func (a *app) ownsProcess() bool { return fileOf(a.out) == os.Stdout }

// paceCollector returns ballast for a server to keep alive. In a shared process it returns none,
// because the runtime would have to clear used memory for each server.
func (a *serverCommands) paceCollector() (ballast []byte) {
	if !a.ownsProcess() {
		return nil
	}
	return memlimit.Current().PaceCollector()
}

// maySetMemoryLimit is false under GOMEMLIMIT, and if servers in the same process would size their buffers by the limit.
func (a *app) maySetMemoryLimit() bool { return a.ownsProcess() && os.Getenv("GOMEMLIMIT") == "" }

// limitBatchMemory keeps a command that lists a whole bucket within 256 MiB, as long as its data fits.
// It must run before the command opens a catalog.
func (a *app) limitBatchMemory() (lift func()) { return a.limitMemory(batchHeap) }

// limitMemory also makes collections rare while the heap is small.
func (a *app) limitMemory(heap memlimit.Heap) (lift func()) {
	if !a.maySetMemoryLimit() {
		return func() {}
	}
	return heap.Target()
}

// logMemoryLimit reports the limit from which a server sizes its buffers.
func logMemoryLimit(log *slog.Logger) {
	limit := "none"
	if heap := memlimit.Current(); heap != 0 {
		limit = bytesText(int64(heap))
	}
	log.Info("effective memory limit", "go_soft_limit", limit)
}
