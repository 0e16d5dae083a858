package coldload

import (
	"math/bits"
	"sync"

	"github.com/strandline/strandline/segment"
)

const (
	// minSpareBytes is the size below which an allocation is cheaper than reuse.
	minSpareBytes = 512
	// Each doubling of the size has 1<<spareClassBits size classes.
	spareClassBits = 3
)

// spares reuses the memory of chunks. Unlike buffers, it does not round sizes up to powers of
// two, because a scan holds a chunk of every interleaved stream. It is safe for concurrent use.
// A nil *spares reuses nothing.
type spares struct {
	maxBytes int64

	mu    sync.Mutex
	idle  [(mostBufferBits + 1) << spareClassBits][][]byte // by size class
	bytes int64
	evict int // the class that is dropped from next
}

// spareClass returns the largest size class of at most n bytes.
func spareClass(n int64) int {
	shift := bits.Len64(uint64(n)) - 1 - spareClassBits
	return shift<<spareClassBits + int(n>>shift)
}

func spareClassBytes(class int) int64 {
	shift := class>>spareClassBits - 1
	return int64(class-shift<<spareClassBits) << shift
}

// decode is segment.DecodeChunk into reused memory. Without a codec, it returns stored.
func (s *spares) decode(c *segment.Chunk, stored []byte) ([]byte, error) {
	if c.Codec == segment.CodecNone {
		return segment.DecodeChunk(c, stored)
	}
	spare := s.take(c.Raw)
	raw, err := segment.DecodeChunkInto(spare, c, stored)
	if err == nil && spare != nil && &raw[0] == &spare[:1][0] {
		return spare[:len(raw)], nil // restores the capacity, which decoders clip
	}
	return raw, err
}

func (s *spares) clone(b []byte) []byte { return append(s.take(int64(len(b))), b...) }

// take returns an empty buffer for n bytes with at most about a quarter to spare, or nil if n bytes are not reused.
func (s *spares) take(n int64) []byte {
	if !s.reuses(n) {
		return nil
	}
	class := spareClass(n-1) + 1
	if b := s.takeIdle(class); b != nil {
		return b
	}
	return make([]byte, 0, spareClassBytes(class))
}

func (s *spares) reuses(n int64) bool {
	return s != nil && minSpareBytes <= n && n <= min(s.maxBytes, segment.ChunkRawMax)
}

func (s *spares) takeIdle(class int) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.pop(class); b != nil {
		return b
	}
	return s.pop(class + 1)
}

// put takes a buffer that nothing points into any more.
func (s *spares) put(b []byte) {
	size := int64(cap(b))
	if !s.reuses(size) {
		return
	}
	spoil(b)
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.bytes+size > s.maxBytes {
		if s.pop(s.evict) == nil {
			s.evict = (s.evict + 1) % len(s.idle)
		}
	}
	class := spareClass(size)
	s.idle[class] = append(s.idle[class], b[:0])
	s.bytes += size
}

// pop returns a class's newest buffer, or nil. It requires mu.
func (s *spares) pop(class int) []byte {
	list := s.idle[class]
	last := len(list) - 1
	if last < 0 {
		return nil
	}
	b := list[last]
	list[last], s.idle[class] = nil, list[:last]
	s.bytes -= int64(cap(b))
	return b
}
