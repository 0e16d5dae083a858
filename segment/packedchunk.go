package segment

import (
	"errors"
	"fmt"
	"slices"
)

const (
	// A packed frame of densePacked bytes gains little from a second compression.
	densePacked = 1 << 10
	// maxGrowth is how much expanding may add to a slot's chunk, unless it has only one frame.
	maxGrowth = 8 << 20
)

// hasPacked reports whether raw starts with batch frames of which one is packed or expanded.
func hasPacked(raw []byte) bool {
	for len(raw) > FrameHeaderBytes && Kind(raw[4]) == KindBatch && FrameLen(raw) <= int64(len(raw)) {
		if raw[FrameHeaderBytes]&(batchPacked|batchExpanded) != 0 {
			return plausible(raw)
		}
		raw = raw[FrameLen(raw):]
	}
	return false
}

// eachBatch verifies the frames of a chunk, and visits each with a reader that is after its head.
// The head of a gap or sparse frame has only the flags and the stream, and its reader is at the start.
func eachBatch(raw []byte, visit func(frame []byte, h *batchHead, r *reader)) error {
	var r reader
	var h batchHead
	for off := 0; off < len(raw); {
		f, n, err := nextBatch(raw, off)
		if err != nil {
			return err
		}
		r = newReader(f.Payload, "batch")
		if f.Kind == KindGap || isSparse(f.Payload) {
			h = batchHead{flags: f.Payload[0]}
			h.stream, _, r.err = recordedTally(f.Payload)
		} else {
			h = readBatchHead(&r)
		}
		if r.err == nil {
			visit(raw[off:off+n], &h, &r)
		}
		if r.err != nil {
			return placed(r.err, UUID{}, 0, int64(off))
		}
		off += n
	}
	return nil
}

// growth is what expanding adds to a frame whose head has been read.
func growth(r *reader, h *batchHead) int {
	if !h.packed() {
		return 0
	}
	return expandedBytes(h.bytes, len(r.b), readPacked(r, h).rowBytes) - len(r.b)
}

// storedFrames is a chunk's frames without an expanded one.
type storedFrames struct {
	frames          []byte
	expanded, dense int // bytes
}

func collapse(dst, raw []byte) (s storedFrames, err error) {
	s.frames = dst[:0]
	err = eachBatch(raw, func(frame []byte, h *batchHead, r *reader) {
		if h.flags == sparseFlags {
			r.fail("a sparse frame in a chunk's raw bytes")
		}
		if s.expanded += len(frame) + growth(r, h); h.original != nil {
			frame = h.original
		}
		if s.frames = append(s.frames, frame...); len(frame) >= densePacked && (h.packed() || h.original != nil) {
			s.dense += len(frame)
		}
	})
	return s, err
}

// encodeWhole stores whole frames, of which some may be packed, with one of two codecs.
func encodeWhole(room *[]byte, meta *Chunk, raw []byte, plain, compressed Codec) (stored []byte, _ error) {
	s, err := collapse(*room, raw)
	if err != nil {
		return nil, err
	}
	if s.expanded > ChunkRawMax {
		return nil, fmt.Errorf("%w: chunk of %d raw bytes, 1 to %d", ErrTooLarge, s.expanded, ChunkRawMax)
	}
	*room, stored, meta.Codec = s.frames, s.frames, plain
	if saves(s.dense, len(stored)) {
		if smaller := compress(nil, stored); saves(len(smaller), len(stored)) {
			stored, meta.Codec = smaller, compressed
		}
	}
	meta.Raw, meta.Stored = int64(s.expanded), int64(len(stored))
	meta.CRC, meta.Sum = checksums(stored)
	return stored, nil
}

var errExpandedSize = errors.New("their size differs from the chunk table")

// decodePacked writes at most c.Raw bytes to dst.
func decodePacked(dst []byte, c *Chunk, stored []byte) (_ []byte, err error) {
	if c.Codec == CodecPackedZstd || c.Codec == CodecGapsZstd {
		if stored, err = decompressUpTo(stored, c.Raw); err != nil {
			return nil, err
		}
	}
	var size int64
	if err := eachBatch(stored, func(frame []byte, h *batchHead, r *reader) { size += int64(len(frame) + growth(r, h)) }); err != nil {
		return nil, err
	}
	if size != c.Raw {
		return nil, errExpandedSize
	}
	out := slices.Grow(dst[:0], int(size))[:0:size]
	err = eachBatch(stored, func(frame []byte, h *batchHead, r *reader) {
		if !h.packed() {
			out = append(out, frame...)
			return
		}
		p, mark := readPacked(r, h), len(out)
		out = appendText(append(out, frame[:FrameHeaderBytes+h.bytes]...), frame)
		out[mark+FrameHeaderBytes] ^= batchPacked | batchExpanded
		if out, r.err = p.appendRows(out); r.err == nil {
			sealFrame(out[mark:], KindBatch)
		}
	})
	return out, err
}

// Unpack appends a chunk's raw bytes without their producers' compressed records. The rows stay the same.
func Unpack(dst, raw []byte) ([]byte, error) {
	err := eachBatch(raw, func(frame []byte, h *batchHead, r *reader) {
		if h.flags == sparseFlags {
			dst, r.err = expandSparse(dst, r.b)
			return
		}
		if h.packed() {
			expandRows(r, h)
		}
		mark := len(dst)
		dst = append(append(dst, frame[:FrameHeaderBytes+h.bytes]...), r.b[r.off:]...)
		dst[mark+FrameHeaderBytes] &^= batchPacked | batchExpanded
		sealFrame(dst[mark:], Kind(frame[4]))
	})
	return dst, err
}
