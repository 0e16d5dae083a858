package segment

import (
	"fmt"
	"math"
)

// maxHoleSeq is the last seq that a hole may take. A hole costs a few bytes however long it is, so
// holes could otherwise use up the seqs that JSON represents exactly.
const maxHoleSeq = 1 << 48

// Hole is consecutive offsets of an imported partition that have no record. A writer appends it as
// a gap frame, which takes one seq for each offset. Readers see a Gap.
type Hole struct {
	Stream string
	First  Seq
	Offset int64  // the first
	Rows   uint64 // the number of offsets
	Time   int64  // Unix nanoseconds; it counts in the times of its chunk and ref
}

// Last is the seq of the last offset.
func (h *Hole) Last() Seq { return h.First + Seq(h.Rows) - 1 }

// Bytes is the length of AppendHole's output.
func (h *Hole) Bytes() int {
	var room [MaxStreamName + 64]byte
	return len(h.appendTo(room[:0]))
}

// AppendHole appends a gap frame's payload. It returns ErrTooLarge if the hole would end after seq 2^48.
func AppendHole(dst []byte, h *Hole) ([]byte, error) {
	if err := CheckStream(h.Stream); err != nil {
		return dst, err
	}
	if h.First == 0 || h.Rows == 0 || h.Offset < 0 || h.Rows > uint64(math.MaxInt64-h.Offset) {
		return dst, fmt.Errorf("%w: hole of %d offsets from offset %d at seq %d", ErrInvalid, h.Rows, h.Offset, h.First)
	}
	if h.First > maxHoleSeq || h.Last() > maxHoleSeq {
		return dst, fmt.Errorf("%w: %d offsets without records, from offset %d of stream %q, would take the shard past sequence number 2^48; "+
			"delete the source's records before these offsets, or reshard, and import again", ErrTooLarge, h.Rows, h.Offset, h.Stream)
	}
	return h.appendTo(dst), nil
}

func (h *Hole) appendTo(dst []byte) []byte {
	g := Gap{Tally: Tally{First: h.First, Last: h.Last(), Rows: h.Rows, MinTime: h.Time, MaxTime: h.Time}, Offset: h.Offset}
	return g.appendFields(appendText(append(dst, gapFlags), h.Stream), gapBase{})
}

// acceptHole checks a gap frame in a segment, where it has every seq of its range.
func (s *Scanner) acceptHole(payload []byte) error {
	_, g, err := decodeGap(payload)
	if err != nil {
		return err
	}
	if g.First != s.next || uint64(g.Last-g.First) != g.Rows-1 {
		return corrupt(0, "gap of %d rows in seqs %d to %d, where seq %d is next", g.Rows, g.First, g.Last, s.next)
	}
	s.next = g.Last + 1
	return nil
}

// encodeWithHoles is EncodeChunk for a slot's chunk that hasGap. It keeps the frames' headers,
// without which the segment file could not be restored.
func encodeWithHoles(room *[]byte, meta *Chunk, raw []byte) (stored []byte, _ error) {
	meta.SentBytes = sentBytesOf(raw)
	return encodeWhole(room, meta, raw, CodecSparse, CodecGapsZstd)
}
