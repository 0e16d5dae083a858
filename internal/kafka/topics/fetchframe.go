package topics

import (
	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// A packed frame is sent as it is if the consumer needs its first record. Rows are deleted from the
// start of a stream, so the others are then live too. Otherwise its remaining rows are sent.

// wholeBatch returns the record that stands for a packed frame.
func wholeBatch(p *records.Packed) topic.Record {
	return topic.Record{Offset: p.Offset, Transaction: p.Transaction, Packed: p}
}

func recordsIn(r *topic.Record) int {
	if r.Packed != nil {
		return r.Packed.Count
	}
	return 1
}

func offsetAfter(r *topic.Record) int64 {
	if r.Packed != nil {
		return r.Offset + r.Packed.Offsets()
	}
	return r.Offset + 1
}

// sizeOfBatch is sizeOf for a packed frame.
func (p *progress) sizeOfBatch(b *records.Packed) int {
	size := len(b.Data)
	if p.lacks != 0 && b.Codec >= p.lacks {
		size = b.Size
	}
	if p.batch = (batchKind{packed: true}); p.Count > 0 {
		size += batchAllowance
	}
	return size
}

// addFrame emits a frame's rows from a live position on, for as long as they fit and have the expected
// offsets. found means that it has the part's next record, and ended that none of its rows is left.
func (p *fetchPart) addFrame(f *segment.Frame, from segment.Pos) (found, ended bool) {
	o, err := f.Origin()
	first, end := segment.Seq(o.First), segment.Seq(o.Last+1)
	if err != nil || end <= from.Seq {
		return false, err == nil
	}
	if from.Seq = max(from.Seq, first); o.Gap {
		return false, p.passCleaned(f, from)
	}
	if o.Sparse {
		return p.addSparse(f, &o, from)
	}
	before := p.Count
	switch {
	case o.Data != nil && o.Offset+int64(from.Seq-first) != p.rowOffset():
	case o.Data != nil && from.Seq == first && o.Offset+int64(o.Count) <= p.End:
		if rec, size := wholeBatch(new(o.Packed)), p.sizeOfBatch(&o.Packed); p.fits(size) && p.admits(&rec) {
			p.add(rec, size)
		}
		found = true
	default:
		found = p.addRows(f.Rows(), from.Seq, o.Codec)
	}
	n := p.Count - before
	if n == 0 {
		return found, false
	}
	if p.offset == int64(n) {
		p.open.noteFirst(bookmark{pos: from})
	}
	from.Seq += segment.Seq(n)
	p.left = bookmark{offset: p.offset, pos: from, rowBytes: max(p.bytes/p.Count, 1)}
	return true, from.Seq == end
}

// addSparse is addFrame for a sparse frame, which has a row from that position on.
func (p *fetchPart) addSparse(f *segment.Frame, o *records.Origin, from segment.Pos) (found, ended bool) {
	if uint64(from.Seq) > o.First || o.Offset+o.Offsets() > p.End {
		return p.addPartOfSparse(f, from)
	}
	if o.Offset != p.rowOffset() {
		return false, false
	}
	rec, size := wholeBatch(new(o.Packed)), p.sizeOfBatch(&o.Packed)
	if !p.fits(size) || !p.admits(&rec) {
		return true, false
	}
	p.add(rec, size)
	if o.Offset == 0 {
		p.open.noteFirst(bookmark{pos: from})
	}
	from.Seq = segment.Seq(o.Last + 1)
	p.left = bookmark{offset: p.offset, pos: from, rowBytes: max(p.bytes/p.Count, 1)}
	return true, true
}

// addPartOfSparse adds the frames that a sparse one stands for. It leaves any damage for a partitionRead to report.
func (p *fetchPart) addPartOfSparse(f *segment.Frame, from segment.Pos) (found, ended bool) {
	frames, err := segment.AppendFrame(nil, segment.UUID{}, 0, segment.KindBatch, 0, f.Payload)
	if err == nil {
		frames, err = segment.Unpack(nil, frames)
	}
	for ended = err == nil; ended && len(frames) > 0; frames = frames[segment.FrameLen(frames):] {
		var here bool
		here, ended = p.addFrame(&segment.Frame{Payload: frames[segment.FrameHeaderBytes:segment.FrameLen(frames)]}, from)
		found = found || here
	}
	return found, ended
}

// addRows reports whether it stopped at the part's limit, or at a record that it does not admit.
func (p *fetchPart) addRows(rows segment.RowReader, from segment.Seq, codec records.Codec) (full bool) {
	rec := &p.req.record
	*rec = topic.Record{Codec: codec}
	for row, want := (segment.Row{}), p.rowOffset(); want < p.End && rows.Next(&row); {
		if row.Seq < from {
			continue
		}
		if !rec.Decode(&row) || rec.Offset != want {
			break
		}
		size := p.sizeOf(&row, rec)
		if !p.fits(size) || !p.admits(rec) {
			return true
		}
		p.take(rec, size)
		want++
	}
	return false
}

// firstOffset returns that of a frame's first row from a seq on, or 0 if it is unknown.
func firstOffset(f *segment.Frame, from segment.Seq) int64 {
	o, err := f.Origin()
	if err != nil {
		return 0
	}
	if o.Data == nil && !o.Gap {
		var row segment.Row
		rows := f.Rows()
		rows.Next(&row)
		rec, _ := topic.FromRow(row)
		o.Offset = rec.Offset
	}
	return o.Offset + int64(max(uint64(from), o.First)-o.First)
}
