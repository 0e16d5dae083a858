package relay

import (
	"sync"
	"sync/atomic"

	"github.com/strandline/strandline/internal/server/memlimit"
)

// chunkBytes is how much of a large message is copied at a time.
const chunkBytes = 256 << 10

// linkMemory is the relay's share of the pool. Nothing waits for it, because two writers that relay
// to each other could each hold what the other needs.
type linkMemory struct {
	pool      *memlimit.Pool
	reserving sync.Mutex
	used      atomic.Int64
	borrowed  atomic.Int64 // the bytes in chunks
	chunks    sync.Pool
}

// reserveDownload leaves the half of the pool that Produce requests wait for, and a quarter for other appends.
func (m *linkMemory) reserveDownload(bytes int) bool { return m.reserveWithin(m.pool.Size/4, bytes) }

// reserve leaves a third of the relay's share to downloads, which need more GETs without memory.
func (m *linkMemory) reserve(bytes int) bool { return m.reserveWithin(m.pool.Size/6, bytes) }

func (m *linkMemory) reserveWithin(limit int64, bytes int) bool {
	n := int64(bytes)
	m.reserving.Lock()
	defer m.reserving.Unlock()
	if m.used.Load()+n > limit || !m.pool.TryAcquire(nil, n) {
		return false
	}
	m.used.Add(n)
	return true
}

func (m *linkMemory) release(bytes int) {
	m.pool.Release(nil, int64(bytes))
	m.used.Add(-int64(bytes))
}

// borrowChunk returns nil if there is no memory. The entry cannot tell whether a client has
// authenticated, so chunks get only half of what reserve allows, and cannot crowd out uploads.
func (m *linkMemory) borrowChunk() *[chunkBytes]byte {
	borrowed := m.borrowed.Add(chunkBytes)
	if borrowed > m.pool.Size/12 || !m.reserve(chunkBytes) {
		m.borrowed.Add(-chunkBytes)
		return nil
	}
	if chunk, ok := m.chunks.Get().(*[chunkBytes]byte); ok {
		return chunk
	}
	return new([chunkBytes]byte)
}

func (m *linkMemory) returnChunk(chunk *[chunkBytes]byte) {
	m.chunks.Put(chunk)
	m.borrowed.Add(-chunkBytes)
	m.release(chunkBytes)
}
