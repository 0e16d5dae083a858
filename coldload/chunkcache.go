package coldload

import (
	"bytes"
	"container/list"
	"sync"
	"time"

	"github.com/strandline/strandline/segment"
)

// chunkCache keeps the decoded chunks of recent stream reads. A read looks up only the chunks that
// its own plan names, so it gets no deleted row. Nothing looks up those of a deleted stream, and a
// timer drops each chunk keepFor after its last use. It is safe for concurrent use.
type chunkCache struct {
	maxBytes int64

	mu    sync.Mutex
	byID  map[cachedID]*list.Element
	order list.List // of *cachedChunk, least recently used first
	bytes int64
	timed bool // expire is scheduled
}

// cachedID includes the codec, because some reads leave a chunk encoded; see piece.leavePacked.
type cachedID struct {
	chunkID
	codec segment.Codec
}

type cachedChunk struct {
	id   cachedID
	raw  []byte // immutable
	used time.Time
}

func (p *piece) cachedID() cachedID { return cachedID{p.id(), p.chunk.Codec} }

// cachedBytes is the memory that a chunk takes in the cache.
func cachedBytes(key string, rawBytes int) int64 { return int64(chunkOverhead + len(key) + rawBytes) }

// get returns a chunk's decoded bytes, or nil.
func (c *chunkCache) get(p *piece) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.byID[p.cachedID()]
	if e == nil {
		return nil
	}
	c.order.MoveToBack(e)
	chunk := e.Value.(*cachedChunk)
	chunk.used = time.Now()
	return chunk.raw
}

// put adds a copy of a verified chunk, and evicts the least recently used ones.
func (c *chunkCache) put(p *piece, raw []byte) {
	if c.get(p) != nil {
		return
	}
	chunk := &cachedChunk{id: p.cachedID(), raw: bytes.Clone(raw)}
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.byID[chunk.id]; e != nil { // from a concurrent read
		c.remove(e)
	}
	if c.byID == nil {
		c.byID = map[cachedID]*list.Element{}
	}
	chunk.used = time.Now()
	c.byID[chunk.id] = c.order.PushBack(chunk)
	c.bytes += cachedBytes(chunk.id.key, cap(chunk.raw))
	for c.bytes > c.maxBytes {
		c.remove(c.order.Front())
	}
	if !c.timed {
		c.timed = true
		time.AfterFunc(keepFor, c.expire)
	}
}

// expire drops the chunks that were not used for keepFor, and schedules itself for the next one.
func (c *chunkCache) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for e := c.order.Front(); e != nil; e = c.order.Front() {
		if left := keepFor - time.Since(e.Value.(*cachedChunk).used); left > 0 {
			time.AfterFunc(left, c.expire)
			return
		}
		c.remove(e)
	}
	c.timed, c.byID = false, nil
}

// remove requires mu.
func (c *chunkCache) remove(e *list.Element) {
	chunk := c.order.Remove(e).(*cachedChunk)
	delete(c.byID, chunk.id)
	c.bytes -= cachedBytes(chunk.id.key, cap(chunk.raw))
}

// admits counts pieces towards a read's size, and reports whether the read still fits the cache. A
// longer one would only evict its own chunks, and everybody else's.
func (rd *reading) admits(pieces []piece) bool {
	for i := range pieces {
		rd.chunkBytes += cachedBytes(pieces[i].ref.Key, int(rawBytes(&pieces[i].chunk)))
	}
	isKafkaFetch := rd.watcher != nil // those have their own read-ahead and cache
	return rd.chunkBytes <= rd.reader.chunks.maxBytes && !isKafkaFetch
}
