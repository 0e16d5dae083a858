package coldload

import (
	"slices"
	"sync"

	"github.com/strandline/strandline/segment"
)

// minSpareBytes is the size below which an allocation is cheaper than a search.
const minSpareBytes = 32 << 10

// spares reuses the memory of decoded chunks. Unlike buffers, it does not round sizes up to powers of
// two, because a scan holds a chunk of every interleaved stream. It is safe for concurrent use.
type spares struct {
	maxBytes int64 // 0 disables reuse

	mu    sync.Mutex
	idle  [][]byte // oldest first
	bytes int64
}

// decode is segment.DecodeChunk, but its result never shares the stored bytes.
func (s *spares) decode(c *segment.Chunk, stored []byte) ([]byte, error) {
	spare := s.take(c.Raw)
	raw, err := segment.DecodeChunkInto(spare, c, stored)
	switch {
	case err != nil:
		return nil, err
	case c.Codec == segment.CodecNone:
		return append(spare, raw...), nil
	case spare != nil && &raw[0] == &spare[:1][0]:
		return spare[:len(raw)], nil // restores the capacity, which decoders clip
	}
	return raw, nil
}

// take returns an empty buffer for n bytes with at most a quarter to spare, or nil if n bytes are not reused.
func (s *spares) take(n int64) []byte {
	if !s.reuses(n) {
		return nil
	}
	if b := s.takeIdle(int(n)); b != nil {
		return b
	}
	return make([]byte, 0, n+n/16) // the next chunk may be slightly larger
}

func (s *spares) reuses(n int64) bool { return minSpareBytes <= n && n <= s.maxBytes }

func (s *spares) takeIdle(n int) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, b := range slices.Backward(s.idle) {
		if n <= cap(b) && cap(b) <= n+n/4 {
			s.remove(i)
			return b
		}
	}
	return nil
}

// put takes a buffer that nothing points into any more.
func (s *spares) put(b []byte) {
	if !s.reuses(int64(cap(b))) {
		return
	}
	spoil(b)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.idle = append(s.idle, b[:0])
	s.bytes += int64(cap(b))
	for s.bytes > s.maxBytes {
		s.remove(0)
	}
}

// remove requires mu.
func (s *spares) remove(i int) {
	s.bytes -= int64(cap(s.idle[i]))
	s.idle = slices.Delete(s.idle, i, i+1)
}
