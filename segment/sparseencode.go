package segment

import (
	"bytes"
	"math"

	"github.com/strandline/strandline/internal/kafka/stored/records"
)

const (
	// sparseRecordBytes ends a sparse frame. It compresses about as well as a whole chunk, and a read
	// that starts inside it has little to expand.
	sparseRecordBytes = 256 << 10
	// minSparseBytes is the size below which a fetch does not compress records either.
	minSparseBytes = 1 << 10
	// maxSparsePercent is the most that CodecSparse may take, compared with the other codecs for gaps.
	// Settling allows packed frames the same.
	maxSparsePercent = 125
)

// mayBeSparse reports whether CodecSparse is worth trying on verified frames, and allowed. Releases
// before 0.5.0 cannot read it, but neither can they read a chunk in which a frame has its bytes sent.
func mayBeSparse(frames []byte) bool {
	var hasCompressed, hasSent bool
	for ; len(frames) > 0; frames = frames[FrameLen(frames):] {
		flags := frames[FrameHeaderBytes]
		hasCompressed = hasCompressed || isPlainZstd(flags) || flags&batchPacked != 0
		hasSent = hasSent || flags&batchHasSent != 0
	}
	return hasCompressed && hasSent
}

// encodeSparse returns the stored bytes of CodecSparse for verified frames, of which none is expanded.
// It returns nil if that codec cannot be used, or would take more than limit bytes.
func encodeSparse(frames []byte, limit int) (stored []byte) {
	if !mayBeSparse(frames) {
		return nil
	}
	var b sparseBuilder
	for len(frames) > 0 {
		n := b.gather(frames)
		if n > 0 {
			stored = b.appendTo(stored, frames[:n])
		} else {
			n = int(FrameLen(frames))
			stored = append(stored, frames[:n]...)
		}
		if len(stored) > limit {
			return nil
		}
		frames = frames[n:]
	}
	return stored
}

// sparseRun is the frames that have been gathered for a sparse frame. Adding a frame only appends to its
// slices, so a copy can be used to undo that.
type sparseRun struct {
	sparseFrame         // without its compressed fields
	descriptions, plain []byte
	base                gapBase
}

// sparseBuilder makes one sparse frame after another.
type sparseBuilder struct {
	run      sparseRun
	restored []byte // scratch
}

// gather takes as many leading frames as one sparse frame can stand for, and returns their length.
func (b *sparseBuilder) gather(frames []byte) int {
	b.run = sparseRun{descriptions: b.run.descriptions[:0], plain: b.run.plain[:0]}
	for next := b.run; next.frameBytes < len(frames) && len(next.plain) < sparseRecordBytes; {
		rest := frames[next.frameBytes:]
		payload := rest[FrameHeaderBytes:FrameLen(rest)]
		next.frameBytes += FrameHeaderBytes + len(payload)
		if isGap(payload) && next.addGap(payload) {
			continue
		}
		if !isPlainZstd(payload[0]) || !next.addPlain(payload) {
			break
		}
		b.run = next
	}
	return b.run.frameBytes
}

func (s *sparseRun) nextOffset() int64 { return s.whole.Offset + int64(s.whole.Rows) }

// addGap reports whether the gap continues the run's offsets.
func (s *sparseRun) addGap(payload []byte) bool {
	_, g, err := decodeGap(payload)
	if err != nil || s.Count == 0 || g.Offset != s.nextOffset() {
		return false
	}
	s.whole.Add(g.Tally)
	s.descriptions = s.base.describeGap(s.descriptions, &g)
	return true
}

// addPlain reports whether all of a frame's rows can join the batch. If not, s is undefined.
func (s *sparseRun) addPlain(payload []byte) bool {
	h, rows := openBatch(payload)
	if s.Count > 0 && s.Count+h.rows > records.MaxMerged {
		return false
	}
	var row Row
	var rec records.Record
	for body := rows.r; rows.Next(&row); {
		if !rec.SetRow(row.Time, row.Txn, row.Payload) {
			return false
		}
		if s.Count == 0 {
			s.Packed = Packed{BaseTime: records.Millis(rec.Time), MaxTime: rec.Time, AppendTime: rec.AppendTime, Transaction: rec.Transaction}
			s.stream, s.whole.First, s.whole.Offset = h.stream, row.Seq, rec.Offset
			s.base = baseBefore(&s.whole)
		}
		if !s.accepts(&rec) {
			return false
		}
		if row.Seq == h.first {
			link := records.LinkIn(row.Txn)
			s.descriptions = s.base.describeBatch(s.descriptions, &h, &body)
			s.descriptions = append(append(s.descriptions, byte(len(link)/records.LinkBytes)), link...)
		}
		s.plain = records.AppendWire(s.plain, &rec, records.Millis(rec.Time)-s.BaseTime, int64(s.whole.Rows))
		s.Count, s.MaxTime = s.Count+1, max(s.MaxTime, rec.Time)
		s.whole.addRow(&row)
	}
	return rows.Err() == nil
}

// accepts reports whether a record has the next offset, and what the records of one batch must share.
func (s *sparseRun) accepts(rec *records.Record) bool {
	if rec.Offset != s.nextOffset() || s.whole.Rows >= math.MaxInt32 {
		return false
	}
	if rec.Transaction != s.Transaction || rec.AppendTime != s.AppendTime {
		return false
	}
	return !rec.AppendTime || rec.Time == s.MaxTime
}

// appendTo appends the gathered frames as a sparse one, if that restores them exactly. Otherwise they
// stay as they are: a row can hold more than a Kafka record, such as a time in nanoseconds.
func (b *sparseBuilder) appendTo(stored, frames []byte) []byte {
	if len(b.run.plain) < minSparseBytes {
		return append(stored, frames...)
	}
	s := b.run.sparseFrame
	s.Size, s.Data, s.heads = len(b.run.plain), compressFor(anyGain, nil, b.run.plain), compress(nil, b.run.descriptions)
	frame := s.appendFrame(nil)
	var err error
	b.restored, err = expandSparse(b.restored[:0], frame[FrameHeaderBytes:])
	if err != nil || !samePayloads(b.restored, frames) {
		return append(stored, frames...)
	}
	return append(stored, frame...)
}

// samePayloads compares verified frames without their headers, which also record a place in a segment file.
func samePayloads(a, b []byte) bool {
	for ; len(a) > 0 && len(b) > 0; a, b = a[FrameLen(a):], b[FrameLen(b):] {
		if !bytes.Equal(a[FrameHeaderBytes:FrameLen(a)], b[FrameHeaderBytes:FrameLen(b)]) {
			return false
		}
	}
	return len(a) == len(b)
}
