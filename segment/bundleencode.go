package segment

import (
	"fmt"
	"slices"
)

// encodedChunk is a chunk that is ready to be written.
type encodedChunk struct {
	meta   Chunk
	stored []byte
	ratio  float64 // of its bytes in the segment to stored
}

// sectionEncoder reads, verifies and compresses one section at a time. It reuses its buffers.
type sectionEncoder struct {
	reader sectionReader
	now    int64          // for AgeClass
	chunks []encodedChunk // the result of encode, valid until the next call of any method
	pack   []byte         // the last chunk, compressed
}

// measure estimates the compression ratio of some frames from their first block.
func (e *sectionEncoder) measure(b *Bundle, frames []uint32) (float64, error) {
	raw, err := e.reader.read(b, section{[][]uint32{frames}, b.bytesOf(frames)})
	if err != nil {
		return 0, err
	}
	raw = raw[:min(len(raw), zstdBlockMax)]
	e.pack = compress(e.pack, raw)
	return float64(len(raw)) / float64(len(e.pack)), nil
}

func (e *sectionEncoder) encode(b *Bundle, s section) error {
	e.chunks = slices.Grow(e.chunks[:0], len(s.chunks))
	raw, err := e.reader.read(b, s)
	if err != nil {
		return err
	}
	for _, frames := range s.chunks {
		if raw, err = e.encodeByAge(b, frames, raw); err != nil {
			return err
		}
	}
	return nil
}

// encodeByAge encodes the frames at the front of raw, and returns the bytes after them.
func (e *sectionEncoder) encodeByAge(b *Bundle, frames []uint32, raw []byte) (rest []byte, _ error) {
	all := raw[headerBefore(frames):b.bytesOf(frames)]
	meta, err := b.verify(frames, all)
	if err != nil {
		return nil, err
	}
	cuts := ageCuts(all, meta.Tally(), e.now, false)
	if cuts == nil {
		return e.encodeFrames(b, frames, raw, &meta)
	}
	for i, from := range cuts {
		end := len(frames)
		if i+1 < len(cuts) {
			end = cuts[i+1].frame
		}
		if raw, err = e.encodeFrames(b, frames[from.frame:end], raw, nil); err != nil {
			return nil, err
		}
	}
	return raw, nil
}

// encodeFrames makes one chunk of the frames, unless they compress much worse than expected.
// verified describes them, or is nil.
func (e *sectionEncoder) encodeFrames(b *Bundle, frames []uint32, raw []byte, verified *Chunk) (rest []byte, _ error) {
	for n := len(frames); len(frames) > 0; verified = nil {
		size := b.bytesOf(frames[:n])
		chunk, err := e.encodeChunk(b, frames[:n], raw[:size:size], verified)
		if err != nil {
			return nil, err
		}
		oversized := chunk.meta.Stored > ChunkReadTarget*7/4 && n > 1 && chunk.meta.Stream != ""
		if oversized {
			n = b.framesWithin(frames[:n-1], rawTarget(chunk.ratio))
			continue
		}
		if size < int64(len(raw)) && chunk.meta.Codec != CodecNone {
			// The next chunk overwrites e.pack, and this one's frames are no longer needed.
			chunk.stored = append(raw[:0:size], chunk.stored...)
		}
		frames, raw = frames[n:], raw[size:]
		e.chunks = append(e.chunks, chunk)
		if len(frames) > 0 {
			n = b.framesWithin(frames, rawTarget(chunk.ratio))
		}
	}
	return raw, nil
}

func (e *sectionEncoder) encodeChunk(b *Bundle, frames []uint32, raw []byte, verified *Chunk) (_ encodedChunk, err error) {
	var meta Chunk
	if verified != nil {
		meta = *verified
	} else if meta, err = b.verify(frames, raw[headerBefore(frames):]); err != nil {
		return encodedChunk{}, err
	}
	stored, err := encodeSlotChunk(&e.pack, &meta, raw)
	if err != nil {
		return encodedChunk{}, fmt.Errorf("bundle segment %d: %w", uint64(b.slot.ID), err)
	}
	return encodedChunk{meta, stored, float64(len(raw)) / float64(len(stored))}, nil
}

// encodeSlotChunk is EncodeChunk for a slot, from which the segment must be restored exactly.
func encodeSlotChunk(room *[]byte, meta *Chunk, raw []byte) ([]byte, error) {
	if hasGap(raw) {
		return encodeWithHoles(room, meta, raw)
	}
	return EncodeChunk(room, meta, raw)
}

// verify describes a chunk's frames. It checks each again, because the disk may have returned
// other bytes than it did to PlanBundle.
func (b *Bundle) verify(frames []uint32, raw []byte) (Chunk, error) {
	stream := b.streams[b.places[frames[0]].stream]
	var tally tallier
	for _, ordinal := range frames {
		p := b.places[ordinal]
		off := int64(p.off)
		f, n, err := ParseFrame(raw, b.slot.UUID, off)
		if err != nil {
			return Chunk{}, chunkFault(err)
		}
		if f.Kind.HasSeqs() != (stream != "") || n != int(p.bytes) {
			return Chunk{}, corrupt(off, "the %s frame here has changed since it was planned", f.Kind)
		}
		if f.Kind.HasSeqs() {
			if err := tally.add(f.Payload); err != nil {
				return Chunk{}, placed(err, b.slot.UUID, b.slot.ID, off)
			}
		}
		raw = raw[n:]
	}
	meta := Chunk{Stream: stream, Epoch: b.slot.Chain.Epoch, Shard: b.slot.Chain.Shard, Ordinals: ordinalsOf(frames)}
	meta.SetTally(tally.Tally)
	return meta, nil
}

// ordinalsOf converts ascending ordinals to runs, with one allocation.
func ordinalsOf(frames []uint32) Ordinals {
	runs := 1
	for i := 1; i < len(frames); i++ {
		if frames[i] != frames[i-1]+1 {
			runs++
		}
	}
	out := make(Ordinals, 0, runs)
	for _, ordinal := range frames {
		out = out.Add(ordinal)
	}
	return out
}
