package segment

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/klauspost/compress/zstd"
)

// Cleaning can leave two frames for every surviving row, and their headers do not compress. So a
// chunk with gaps is stored without frame headers, with its stream name once, and with each frame's
// seq, time and offset relative to the frame before. DecodeChunk restores the frames.

// HasGaps reports whether a chunk, or any chunk of a ref, has cleaned rows or holes.
func (c Codec) HasGaps() bool { return CodecCleaned <= c && c <= CodecGapsZstd }

// hasGap reports whether raw consists of batch and gap frames, with at least one gap.
func hasGap(raw []byte) (found bool) {
	for len(raw) > FrameHeaderBytes && Kind(raw[4]).HasSeqs() && FrameLen(raw) <= int64(len(raw)) {
		found, raw = found || Kind(raw[4]) == KindGap, raw[FrameLen(raw):]
	}
	return found && len(raw) == 0
}

func baseAfter(g *Gap) gapBase { return gapBase{g.Last, g.MaxTime, g.Offset + int64(g.Rows)} }

// encodeCleaned is EncodeChunk for a chunk that hasGap.
func encodeCleaned(room *[]byte, meta *Chunk, raw []byte) (stored []byte, _ error) {
	s, err := collapse(*room, raw)
	if err != nil {
		return nil, err
	}
	if s.expanded > ChunkRawMax {
		return nil, fmt.Errorf("%w: chunk of %d raw bytes, 1 to %d", ErrTooLarge, s.expanded, ChunkRawMax)
	}
	if stored, err = stripFrames(s.frames); err != nil {
		return nil, err
	}
	sparse := encodeSparse(s.frames, min(len(stored)*maxSparsePercent/100, s.expanded-1)) // before room is used again
	if *room, meta.Codec = s.frames, CodecCleaned; len(stored) >= minCompressed {
		if *room = compress(*room, stored); saves(len(*room), len(stored)) {
			stored, meta.Codec = *room, CodecCleanedZstd
		}
	}
	if sparse != nil && len(sparse) <= len(stored)*maxSparsePercent/100 {
		stored, meta.Codec = sparse, CodecSparse
	}
	meta.Raw, meta.Stored = int64(s.expanded), int64(len(stored))
	meta.CRC, meta.Sum = checksums(stored)
	return stored, nil
}

// stripFrames puts the descriptions of all frames before their rows, which compresses better.
func stripFrames(frames []byte) ([]byte, error) {
	var stream, heads []byte
	var base gapBase
	bodies := make([]byte, 0, len(frames))
	err := eachBatch(frames, func(_ []byte, h *batchHead, r *reader) {
		if stream != nil && string(stream) != string(h.stream) {
			r.fail("rows of stream %q in a chunk of %q", h.stream, stream)
			return
		}
		if stream = h.stream; h.flags == gapFlags {
			_, g, _ := decodeGap(r.b) // eachBatch has checked it
			heads = base.describeGap(heads, &g)
			return
		}
		heads = base.describeBatch(heads, h, r)
		bodies = appendText(bodies, r.b[r.off:])
	})
	return slices.Insert(bodies, 0, appendText(appendText(nil, stream), heads)...), err
}

func (base *gapBase) describeGap(heads []byte, g *Gap) []byte {
	heads = g.appendFields(append(heads, gapFlags), *base)
	*base = baseAfter(g)
	return heads
}

// describeBatch takes a reader that is after the head, and reads the first time of a plain frame from it.
func (base *gapBase) describeBatch(heads []byte, h *batchHead, r *reader) []byte {
	heads = append(heads, h.flags)
	heads = binary.AppendUvarint(binary.AppendUvarint(heads, uint64(h.first-base.seq)), uint64(h.rows))
	if h.flags&batchHasProducer != 0 {
		heads = binary.AppendUvarint(appendText(heads, h.producer), h.sequence)
	}
	if h.flags&batchHasSent != 0 {
		heads = binary.AppendUvarint(heads, uint64(h.sent))
	}
	if base.seq, base.offset = h.last(), base.offset+int64(h.rows); !h.packed() {
		first := r.varint()
		heads, base.time = appendVarint(heads, first-base.time), first
	}
	return heads
}

// decodeCleaned writes at most c.Raw bytes to dst.
func decodeCleaned(dst []byte, c *Chunk, stored []byte) (_ []byte, err error) {
	if c.Codec == CodecCleanedZstd {
		if stored, err = decompressUpTo(stored, c.Raw); err != nil {
			return nil, err
		}
	}
	out := slices.Grow(dst[:0], int(c.Raw))[:0:c.Raw]
	bodies := newReader(stored, "cleaned chunk")
	stream := bodies.text(MaxStreamName, "stream name")
	heads := newReader(bodies.text(ChunkRawMax, "frame descriptions"), "cleaned chunk")
	for base := (gapBase{}); heads.left() > 0 && bodies.err == nil; {
		if out = base.restoreFrame(out, stream, &heads, &bodies); int64(len(out)) > c.Raw {
			return nil, errExpandedSize
		}
	}
	if err := cmp.Or(heads.err, bodies.done()); err != nil || int64(len(out)) == c.Raw {
		return out, err
	}
	return decodePacked(out, c, slices.Clone(out))
}

// restoreFrame undoes stripFrames for one frame.
func (base *gapBase) restoreFrame(out, stream []byte, heads, bodies *reader) []byte {
	flags := heads.u8()
	if flags == gapFlags {
		return base.restoreGap(out, stream, heads)
	}
	mark := len(out)
	out, _ = base.restoreHead(out, stream, flags, heads)
	out = append(out, bodies.text(MaxFrameBytes, "rows")...)
	sealFrame(out[mark:], KindBatch)
	return out
}

// restoreGap undoes describeGap, after the flags.
func (base *gapBase) restoreGap(out, stream []byte, heads *reader) []byte {
	g := readGap(heads, *base)
	*base = baseAfter(&g)
	return g.appendFrame(out, stream)
}

// restoreHead undoes describeBatch, after the flags. The caller completes the frame.
func (base *gapBase) restoreHead(out, stream []byte, flags byte, heads *reader) (_ []byte, rows uint64) {
	first, rows := base.seq+Seq(heads.uvarint()), heads.uvarint()
	out, _ = BeginFrame(out)
	out = binary.AppendUvarint(binary.AppendUvarint(appendText(append(out, flags), stream), uint64(first)), rows)
	if flags&batchHasProducer != 0 {
		out = binary.AppendUvarint(appendText(out, heads.text(MaxProducerName, "producer id")), heads.uvarint())
	}
	if flags&batchHasSent != 0 {
		out = binary.AppendUvarint(out, heads.uvarint())
	}
	if base.seq, base.offset = first+Seq(rows)-1, base.offset+int64(rows); flags&batchPacked == 0 {
		base.time += heads.varint()
		out = appendVarint(out, base.time)
	}
	return out, rows
}

// decompressUpTo is for stored bytes that decompress to less than their chunk's raw length.
func decompressUpTo(stored []byte, limit int64) ([]byte, error) {
	var h zstd.Header
	if h.Decode(stored) != nil || h.FrameContentSize > uint64(limit) {
		return nil, errExpandedSize
	}
	return decompress(nil, stored, int64(h.FrameContentSize))
}
