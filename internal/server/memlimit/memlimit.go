package memlimit

import (
	"cmp"
	"math"
	"os"
	"runtime"
	"runtime/debug"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/settle"
)

// Heap is the memory available to the Go runtime, in bytes. Zero means no limit.
type Heap int64

// Of returns the heap of a process with a hard limit. The last quarter is for the executable,
// SQLite, socket buffers, and allocations that outrun the garbage collector.
func Of(processBytes int64) Heap { return Heap(processBytes / 4 * 3) }

// Apply makes h the soft limit of the process.
func (h Heap) Apply() { debug.SetMemoryLimit(int64(h)) }

// Current returns the limit set by Apply or GOMEMLIMIT.
func Current() Heap {
	if limit := debug.SetMemoryLimit(-1); limit < math.MaxInt64 {
		return Heap(limit)
	}
	return 0
}

// Share returns one nth of the heap, at least 1 MiB and at most the buffer's default size.
func (h Heap) Share(n, most int64) int64 {
	if h == 0 {
		return most
	}
	return min(max(int64(h)/n, 1<<20), most)
}

// PaceCollector returns ballast for a server to keep alive and never touch, so that it is not resident.
// Without it the collector runs every 4 MiB, or every thousand requests. If nothing else bounds
// the heap, it may grow by a third between collections, instead of doubling.
func (h Heap) PaceCollector() (ballast []byte) {
	if h != 0 || os.Getenv("GOGC") != "" {
		return make([]byte, h.Share(64, 16<<20))
	}
	debug.SetGCPercent(33)
	return make([]byte, 72<<20)
}

// tasks returns a concurrency of one per so many bytes of heap, from 1 to most.
func (h Heap) tasks(per Heap, most int) int {
	if h == 0 {
		return most
	}
	return int(min(max(h/per, 1), Heap(most)))
}

// Reader bounds read-ahead, and the cached footers and chunks.
func (h Heap) Reader() coldload.Config {
	total := h.Share(4, coldload.DefaultTotalBytes)
	return coldload.Config{TotalBytes: total, MemoryBytes: h.Share(8, coldload.DefaultMemoryBytes), Footers: h.footers(), CacheBytes: h.chunks()}
}

// Store bounds the parts that one upload has in flight.
func (h Heap) Store() objstore.Config {
	return objstore.Config{Concurrency: h.tasks(384<<20, objstore.DefaultConcurrency)}
}

// Writer bounds uploads, downloads, the producer window, and the indexes and write buffers that shards keep.
func (h Heap) Writer(c localtier.Config, shards uint32) localtier.Config {
	if h != 0 {
		c.Publishing = cmp.Or(c.Publishing, h.tasks(512<<20, localtier.DefaultPublishing))
		c.Hydrating = cmp.Or(c.Hydrating, h.tasks(512<<20, localtier.DefaultHydrating))
		c.WAL.SpareBufferBytes = max(int64(h)/16/int64(max(shards, 1)), 1)
		c.IndexBytes = cmp.Or(c.IndexBytes, h.localIndex())
		// An entry takes about 55 bytes, and 30 more during a checkpoint.
		c.ProducerWindow.Kafka = cmp.Or(c.ProducerWindow.Kafka, h.tasks(384, producerwindow.DefaultKafka))
		c.ProducerWindow.Native = cmp.Or(c.ProducerWindow.Native, h.tasks(192, producerwindow.DefaultNative))
	}
	return c
}

// Settler bounds compaction, which spools to disk what it cannot keep in memory.
func (h Heap) Settler(c settle.Config) settle.Config {
	if h == 0 {
		return c
	}
	c.FetchBytes = cmp.Or(c.FetchBytes, h.Share(16, settle.DefaultFetchBytes))
	c.WorkBytes = cmp.Or(c.WorkBytes, h.Share(24, settle.DefaultWorkBytes))
	c.Outputs = cmp.Or(c.Outputs, h.tasks(384<<20, runtime.GOMAXPROCS(0)+1))
	return c
}

// SettlerWithWriter bounds compaction further in a process that also serves appends.
func (h Heap) SettlerWithWriter(c settle.Config) settle.Config {
	limit := min(int64(runtime.GOMAXPROCS(0))*4<<20, settle.DefaultWorkBytes)
	c.FetchBytes, c.WorkBytes = h.Share(16, limit), h.Share(24, limit)
	c.Outputs = h.tasks(384<<20, max(runtime.GOMAXPROCS(0)/2, 1))
	return c
}
