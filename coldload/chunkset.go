package coldload

import (
	"bytes"
	"slices"
	"sync"

	"github.com/strandline/strandline/segment"
)

// chunkID identifies a chunk's bytes and the rows that they were verified against.
type chunkID struct {
	key         string
	offset      int64
	sum         uint64
	first, last segment.Seq
	stored      bool // the bytes are as downloaded: neither decoded nor verified
}

func (p *piece) id() chunkID {
	return chunkID{p.ref.Key, p.chunk.Offset, p.chunk.Sum, p.first(), p.last(), false}
}

func (p *piece) storedID() chunkID {
	id := p.id()
	id.stored = true
	return id
}

// heldChunk is a chunk's bytes and, if they are decoded, a cursor over its frames.
type heldChunk struct {
	// buf is the chunk's bytes from bufAt on: all of them if they fit in memory. Yielded rows
	// point into it, so it is replaced and not overwritten while the chunk is held.
	buf     []byte
	bufAt   int64
	charged int64      // to chunkSet.memory
	file    *spoolFile // has the whole chunk at fileAt; may be nil
	fileAt  int64

	frameAt, frameLen int64       // the current frame; frameLen is 0 until it is parsed
	first, last       segment.Seq // its rows
	passed            segment.Seq // the last row before it
	hole              bool        // the frame is a hole in a slot
}

// slotBody is a small slot that was downloaded whole for its footer.
type slotBody struct {
	bytes []byte
	last  segment.Seq
}

// chunkSet is the bytes that one read has downloaded and may still need. Objects are immutable,
// so they stay valid when the read plans again. Its methods are safe for concurrent use.
type chunkSet struct {
	mu     sync.Mutex
	held   map[chunkID]*heldChunk
	bodies map[string]slotBody
	memory int64
	spool  spool
	spares *spares // nil if the caller may keep its rows
}

// chunkOverhead is the memory that a held chunk takes besides its bytes.
const chunkOverhead = 192

func (r *Reader) newChunkSet() *chunkSet {
	return &chunkSet{held: map[chunkID]*heldChunk{}, bodies: map[string]slotBody{}, spool: spool{total: &r.spooled}}
}

func (s *chunkSet) get(p *piece) *heldChunk {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held[p.id()]
}

// has reports whether a chunk is held in either form.
func (s *chunkSet) has(p *piece) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held[p.id()] != nil || s.held[p.storedID()] != nil
}

// takeStored removes and returns a chunk's downloaded bytes. It returns fewer if they could not be kept.
func (s *chunkSet) takeStored(p *piece) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	id := p.storedID()
	h := s.held[id]
	if h == nil {
		return nil
	}
	stored := h.buf
	if h.file != nil {
		stored = slices.Grow(s.spares.take(p.chunk.Stored), int(p.chunk.Stored))
		n, _ := h.file.ReadAt(stored[:p.chunk.Stored], h.fileAt) // the caller downloads a short chunk again
		stored = stored[:n]
	}
	h.buf = nil
	s.drop(id)
	return stored
}

// put keeps raw in memory if it fits in maxBytes, otherwise in the spool. Without spool space
// it keeps only the start, and the rest is downloaded again when it is needed.
func (s *chunkSet) put(id chunkID, raw []byte, maxBytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held[id] != nil {
		return
	}
	h := &heldChunk{}
	if len(s.held) == 0 || len(raw) <= spoolReadBytes || s.memory+int64(len(raw)) <= maxBytes {
		h.buf = raw
	} else if h.file, h.fileAt = s.spool.write(raw); h.file == nil {
		h.buf = raw
		// Stored chunks get extra room, because each that is dropped costs a GET of its own.
		if !id.stored || s.memory+int64(len(raw)) > maxBytes+maxBytes/2 {
			h.buf = bytes.Clone(raw[:spoolReadBytes])
		}
	}
	if len(h.buf) < len(raw) {
		s.spares.put(raw)
	}
	h.charged = chunkOverhead + int64(max(len(h.buf), min(len(raw), spoolReadBytes)))
	s.memory += h.charged
	s.held[id] = h
}

// recharge accounts for a chunk's new buffer.
func (s *chunkSet) recharge(h *heldChunk) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.memory -= h.charged
	h.charged = chunkOverhead + int64(len(h.buf))
	s.memory += h.charged
}

func (s *chunkSet) body(key string) []byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bodies[key].bytes
}

func (s *chunkSet) putBody(key string, b slotBody) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.memory += int64(len(b.bytes) - len(s.bodies[key].bytes))
	s.bodies[key] = b
}

// finished drops a chunk whose rows were all yielded, unless the set is within keepBytes.
func (s *chunkSet) finished(id chunkID, keepBytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.memory > keepBytes {
		s.drop(id)
	}
}

// dropBefore drops everything that has no row from seq on.
func (s *chunkSet) dropBefore(seq segment.Seq) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id := range s.held {
		if id.last < seq {
			s.drop(id)
		}
	}
	for key, b := range s.bodies {
		if b.last < seq {
			s.memory -= int64(len(b.bytes))
			delete(s.bodies, key)
		}
	}
}

// drop requires mu.
func (s *chunkSet) drop(id chunkID) {
	h := s.held[id]
	if h == nil {
		return
	}
	if h.file != nil {
		s.spool.release(h.file)
	}
	s.spares.put(h.buf)
	s.memory -= h.charged
	delete(s.held, id)
}

func (s *chunkSet) close() { s.dropBefore(noSeq) }
