package topics

import (
	"bytes"
	"sync"
)

// A large chunk that compresses well stays compressed until it is next, so that the same memory
// reads much further ahead. One fetch often takes only a part of it. The other frames are kept for the
// next fetch if there is memory for them, and are otherwise decoded again.

// maxDecoders bounds the buffers in which fetches decode.
const maxDecoders = 4

var decodeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// takeChunk removes the rows that a part takes from a copy of a chunk. found means that the chunk had
// the part's next record, and ended that none of its rows is left.
func (f *fetch) takeChunk(p *fetchPart, c *prefetchedChunk) (found, ended bool) {
	if c.frames == nil && c.decoding != nil {
		c.frames = c.decoding()
	}
	if c.frames != nil {
		found = c.addTo(p)
		return found, len(c.frames) == 0
	}
	f.prefetches.decoders <- struct{}{} // no holder waits for anything
	defer func() { <-f.prefetches.decoders }()
	buffer, _ := decodeBuffers.Get().(*[]byte)
	defer decodeBuffers.Put(buffer)
	frames, err := c.decode(*buffer)
	if err != nil { // a partitionRead reports it
		return false, false
	}
	*buffer, c.frames = frames, frames
	found = c.addTo(p)
	rest := c.frames
	if c.frames = nil; len(rest) > 0 && f.prefetches.canKeepDecoded(len(rest)) {
		c.frames, c.decoded = bytes.Clone(rest), int64(len(rest))
	}
	return found, len(rest) == 0
}

// worthDecoding reports whether a part should start on a compressed chunk. With little space left, it
// would keep most of the chunk in memory or decode it twice.
func (p *fetchPart) worthDecoding() bool {
	return p.bytes < minFrameStop || p.limit-p.bytes >= p.bytes
}

// hasLittleSpace reports whether other parts have nearly filled the response.
func (p *fetchPart) hasLittleSpace() bool {
	return !p.exempt && p.limit-p.bytes < min(p.maxBytes, p.req.MaxBytes, minFrameStop)/2
}

func (ps *prefetches) canKeepDecoded(n int) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return ps.decoded+int64(n) <= ps.limit*5/6
}

// decodeAhead starts on the first chunk of a prefetch, while its consumer processes the one before.
// It leaves some memory for what fetches must keep. It requires mu, and chunks that no view has.
func (ps *prefetches) decodeAhead(p *prefetch) {
	if len(p.chunks) == 0 {
		return
	}
	c := &p.chunks[0]
	if !c.needsDecoding() || ps.decoded+c.raw > ps.limit*2/3 {
		return
	}
	decode := c.decode
	c.decoded, c.decoding = c.raw, sync.OnceValue(func() []byte {
		frames, _ := decode(nil) // the fetch tries again
		return frames
	})
	go c.decoding()
}

func (c *prefetchedChunk) needsDecoding() bool { return c.frames == nil && c.decoding == nil }

// decodedBytes returns the memory that the first chunk has besides its compressed bytes.
func (p *prefetch) decodedBytes() int64 {
	if len(p.chunks) == 0 {
		return 0
	}
	return p.chunks[0].decoded
}
