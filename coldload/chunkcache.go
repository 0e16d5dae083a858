package coldload

import (
	"bytes"

	"github.com/strandline/strandline/segment"
)

// chunkCache keeps the decoded chunks of recent stream reads. A read looks up only the chunks that
// its own plan names, so it gets no deleted row. Nothing looks up those of a deleted stream, and a
// timer drops each chunk keepFor after its last use. It is safe for concurrent use.
type chunkCache struct {
	held cache[cachedID, []byte] // weighted by cachedBytes
}

// cachedID includes the codec, because some reads leave a chunk encoded; see piece.leavePacked.
type cachedID struct {
	chunkID
	codec segment.Codec
}

func (p *piece) cachedID() cachedID { return cachedID{p.id(), p.chunk.Codec} }

// cachedBytes is the memory that a chunk takes in the cache.
func cachedBytes(key string, rawBytes int) int64 { return int64(chunkOverhead + len(key) + rawBytes) }

// get returns a chunk's decoded bytes, which must not be changed, or nil.
func (c *chunkCache) get(p *piece) []byte { return c.held.renew(p.cachedID()) }

// put adds a copy of a verified chunk, and evicts the least recently used ones.
func (c *chunkCache) put(p *piece, raw []byte) {
	if c.get(p) != nil {
		return
	}
	raw = bytes.Clone(raw)
	c.held.put(p.cachedID(), raw, cachedBytes(p.ref.Key, cap(raw)))
}

// admits counts pieces towards a read's size, and reports whether the read still fits the cache. A
// longer one would only evict its own chunks, and everybody else's.
func (rd *reading) admits(pieces []piece) bool {
	for i := range pieces {
		rd.chunkBytes += cachedBytes(pieces[i].ref.Key, int(rawBytes(&pieces[i].chunk)))
	}
	isKafkaFetch := rd.watcher != nil // those have their own read-ahead and cache
	return rd.chunkBytes <= rd.reader.cfg.CacheBytes && !isKafkaFetch
}
