package segment

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/strandline/strandline/internal/kafka/stored/records"
)

// A sparse frame stands for consecutive plain and gap frames, of which the first and last are plain. It
// has their rows as the compressed records of one Kafka batch, so a fetch can send a cleaned partition
// without decoding and compressing it again. It occurs only in the stored bytes of CodecSparse.
// DecodeChunk and Unpack restore the frames that it stands for.

// sparseFlags starts a sparse frame's payload. Its kind is KindBatch, but no batch has these flags.
const sparseFlags = gapFlags | 1

func isSparse(payload []byte) bool { return len(payload) > 0 && payload[0] == sparseFlags }

// sparseFrame is the payload of one.
type sparseFrame struct {
	packedBody // only Packed is set
	stream     []byte
	whole      Gap    // counts all rows, cleaned or not
	frameBytes int    // of the frames that it stands for
	heads      []byte // their descriptions and links, compressed
}

func (s *sparseFrame) appendFrame(dst []byte) []byte {
	dst, mark := BeginFrame(dst)
	dst = s.whole.appendFields(appendText(append(dst, sparseFlags), s.stream), gapBase{})
	var appendTime uint64
	if s.AppendTime {
		appendTime = 1
	}
	for _, n := range [...]uint64{uint64(s.Count), uint64(s.Size), uint64(s.frameBytes), s.Transaction, appendTime} {
		dst = binary.AppendUvarint(dst, n)
	}
	dst = appendVarint(appendVarint(dst, s.BaseTime), s.MaxTime)
	dst = append(appendText(dst, s.heads), s.Data...)
	sealFrame(dst[mark:], KindBatch)
	return dst
}

// decodeSparse decompresses nothing.
func decodeSparse(payload []byte) (s sparseFrame, _ error) {
	r := newReader(payload, "sparse batch")
	r.u8()
	s.stream, s.whole = r.text(MaxStreamName, "stream name"), readGap(&r, gapBase{})
	s.Count = int(r.upTo(s.whole.Rows, "records"))
	s.Size, s.frameBytes = int(r.upTo(MaxFrameBytes, "bytes of records")), int(r.upTo(MaxFrameBytes, "bytes of frames"))
	s.Transaction, s.AppendTime = r.uvarint(), r.upTo(1, "timestamp type") == 1
	s.BaseTime, s.MaxTime = r.varint(), r.varint()
	s.heads = r.text(MaxFrameBytes, "frame descriptions")
	s.Data = r.take(uint64(r.left()))
	s.Codec, s.Offset, s.Cleaned = records.Zstd, s.whole.Offset, int(s.whole.Rows)-s.Count
	if !plainName(s.stream) || s.Count == 0 || len(s.Data) == 0 || s.Offset < 0 || s.whole.Rows > math.MaxInt32 {
		r.fail("%d records of stream %q in %d offsets from %d", s.Count, s.stream, s.whole.Rows, s.Offset)
	}
	return s, r.err
}

// expandSparse appends the frames that a sparse frame stands for.
func expandSparse(dst, payload []byte) ([]byte, error) {
	s, err := decodeSparse(payload)
	if err != nil {
		return nil, err
	}
	plain, ok := plainRecords.Get().(*[]byte)
	if !ok {
		plain = new([]byte)
	}
	defer plainRecords.Put(plain)
	heads, err := decompressUpTo(s.heads, int64(s.frameBytes))
	if err == nil {
		*plain, err = s.decompress(*plain)
	}
	if err != nil {
		return nil, corrupt(0, "sparse batch: %v", err)
	}
	e := sparseExpander{
		out: slices.Grow(dst, s.frameBytes), end: len(dst) + s.frameBytes, stream: s.stream,
		heads: newReader(heads, "sparse batch"), base: baseBefore(&s.whole),
	}
	if err := cmp.Or(s.Each(*plain, e.add), e.heads.done()); err != nil {
		return nil, corrupt(0, "sparse batch: %v", err)
	}
	if e.left > 0 || len(e.out) != e.end || e.base.seq != s.whole.Last {
		return nil, corrupt(0, "sparse batch: its records are not the %d bytes of frames that it describes", s.frameBytes)
	}
	return e.out, nil
}

// baseBefore is what the first description of a sparse frame is relative to.
func baseBefore(whole *Gap) gapBase { return gapBase{seq: whole.First, offset: whole.Offset} }

// sparseExpander is one call of expandSparse. Its first error is that of heads.
type sparseExpander struct {
	out, stream []byte
	end         int // of out, when it is complete
	heads       reader
	base        gapBase
	attributes  []byte // scratch

	// These describe the plain frame that is being restored.
	mark int
	left uint64 // rows
	time int64  // of the previous row
}

func (e *sparseExpander) add(r *records.Record) {
	if e.heads.err != nil {
		return
	}
	var link []byte
	if e.left == 0 {
		link = e.nextPlainFrame()
	} else {
		e.out = appendVarint(e.out, r.Time-e.time)
	}
	if e.left == 0 || r.Offset != e.base.offset-int64(e.left) || len(e.out) > e.end {
		e.heads.fail("no frame is described for offset %d", r.Offset)
		return
	}
	e.attributes = r.AppendAttributes(e.attributes[:0], link)
	e.out = appendText(appendText(e.out, e.attributes), r.Value)
	e.left, e.time = e.left-1, r.Time
	if e.left == 0 {
		sealFrame(e.out[e.mark:], KindBatch)
	}
}

// nextPlainFrame restores any gaps, and then a plain frame through its first time. It returns the first row's link, or nil.
func (e *sparseExpander) nextPlainFrame() (link []byte) {
	flags := e.heads.u8()
	for ; flags == gapFlags && len(e.out) < e.end; flags = e.heads.u8() {
		e.out = e.base.restoreGap(e.out, e.stream, &e.heads)
	}
	if !isPlainZstd(flags) {
		e.heads.fail("unknown flags %#x", flags)
	}
	e.mark = len(e.out)
	e.out, e.left = e.base.restoreHead(e.out, e.stream, flags, &e.heads)
	if e.heads.upTo(1, "number of links") == 0 {
		return nil
	}
	return e.heads.take(records.LinkBytes)
}

// isPlainZstd reports whether flags are those of a plain frame whose producer used zstd.
func isPlainZstd(flags byte) bool {
	return flags&^(batchHasProducer|batchHasSent) == byte(records.Zstd)<<batchCodecShift
}

// expandAllSparse appends frames with the sparse ones expanded. It fails if dst grows beyond limit.
func expandAllSparse(dst, frames []byte, limit int64) ([]byte, error) {
	for off := 0; off < len(frames); {
		f, n, err := nextBatch(frames, off)
		if err != nil {
			return nil, err
		}
		if !isSparse(f.Payload) {
			dst = append(dst, frames[off:off+n]...)
		} else if dst, err = expandSparse(dst, f.Payload); err != nil {
			return nil, placed(err, UUID{}, 0, int64(off))
		}
		if int64(len(dst)) > limit {
			return nil, errExpandedSize
		}
		off += n
	}
	return dst, nil
}

// decodeSparseChunk writes at most c.Raw bytes to dst.
func decodeSparseChunk(dst []byte, c *Chunk, stored []byte) ([]byte, error) {
	out, err := expandAllSparse(slices.Grow(dst[:0], int(c.Raw))[:0:c.Raw], stored, c.Raw)
	if err != nil || int64(len(out)) == c.Raw {
		return out, err
	}
	return decodePacked(out, c, slices.Clone(out))
}
