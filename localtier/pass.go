package localtier

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// pass is a shard scan's way through a segment that nobody read through yet, from its
// first row on: it gives out the rows and makes the table on the way, so that the file is
// read once. Every frame is verified as recovery does it, the Seal last. It stands in
// nobody's way meanwhile, whatever the reader does with a row; one that has enough before
// the end leaves no table, and whoever goes on where it stopped makes one (readThrough).
func (r *rowReader) pass(ctx context.Context, seg *segmentIndex, yield func(string, segment.Row) bool) (more bool, err error) {
	f, err := r.open(ctx, seg.id)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	sc, err := segment.NewScanner(f, f.Size())
	if err != nil {
		return false, damaged(err, f, seg.id)
	}
	table, more, err := r.passFrames(ctx, sc, f, seg, yield)
	if err != nil || !more {
		return false, err
	}
	r.index.install(seg, table, sc.NextSeq())
	r.from = max(r.from, sc.NextSeq()) // behind rows of reserved streams
	return true, nil
}

// passFrames is the pass over an open segment. more is false if the reader has enough.
func (r *rowReader) passFrames(ctx context.Context, sc *segment.Scanner, f *wal.SegmentReader, seg *segmentIndex, yield func(string, segment.Row) bool) (*frameTable, bool, error) {
	t := newFrameTable()
	var b segment.Batch
	for frame, err := range sc.All() {
		if ctx.Err() != nil {
			return nil, false, context.Cause(ctx)
		}
		if err == nil && frame.Kind.HasSeqs() {
			err = decodeRows(frame, &b)
		}
		if err != nil {
			return nil, false, damaged(err, f, seg.id)
		}
		if !frame.Kind.HasSeqs() {
			continue
		}
		if b.First > r.to {
			return nil, false, nil
		}
		if b.Stream = t.addScanned(frame, b.First-seg.base); isReserved(b.Stream) {
			continue
		}
		if more, err := r.rows(&b, yield); err != nil || !more {
			return nil, false, err
		}
	}
	return t, true, nil
}

// decodeRows sets b.Rows and b.First from a batch or gap frame. It allocates no names.
func decodeRows(frame *segment.Frame, b *segment.Batch) error {
	if frame.Kind == segment.KindGap {
		_, g, err := frame.Gap()
		b.First, b.Rows = g.First, b.Rows[:0]
		return err
	}
	rows := frame.Rows()
	for b.Rows = b.Rows[:0]; ; {
		n := len(b.Rows)
		if b.Rows = slices.Grow(b.Rows, 1); !rows.Next(&b.Rows[:n+1][n]) {
			break
		}
		b.Rows = b.Rows[:n+1]
	}
	if err := rows.Err(); err != nil {
		return err
	}
	b.First = b.Rows[0].Seq // a batch without rows is an error
	return nil
}

// streamOfBatch returns the stream name of a batch frame that was decoded without an error.
func streamOfBatch(frame *segment.Frame) []byte {
	n, width := binary.Uvarint(frame.Payload[1:]) // the name follows the flags
	return frame.Payload[1+width:][:n]
}

// addScanned adds a batch frame that a Scanner has verified, and returns its stream. first
// counts from the segment's base.
func (t *frameTable) addScanned(frame *segment.Frame, first segment.Seq) string {
	name := streamOfBatch(frame)
	number, known := t.streams.numberOfBytes(name)
	if !known {
		number = t.addStream(string(name))
	}
	t.addFrame(number, first, uint32(frame.Offset)) //nolint:gosec // offsets of a segment fit 32 bits
	return t.streams.name(number)
}
