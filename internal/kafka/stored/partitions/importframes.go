package partitions

import (
	"fmt"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

const (
	// ImportProducer marks the frames of imported records. They must keep their offsets, so salvage
	// leaves them to the importer. No client can use this name.
	ImportProducer = "\x7fimport"
	// maxImportOffset leaves room for later records and gaps.
	maxImportOffset = 1 << 62
	// mergedBytes is the size up to which small batches share a frame. A fetch reads a frame whole.
	mergedBytes = 64 << 10
)

// IsImported reports whether a frame has records that an importer has copied.
func IsImported(stream, producer string) bool {
	return producer == ImportProducer && topic.PrefixOf(stream) != ""
}

// ImportFrame is consecutive offsets of an import: rows, or a hole if it has none.
type ImportFrame struct {
	From, To int64
	Rows     []segment.Row
	// Packed and SentBytes are as in topic.Batch.
	Packed    *segment.Packed
	SentBytes int64
	// Time is that of a hole. It is taken from the next record, or else the previous one, so that the
	// hole expires with it and widens no range of times. Without either it is 0, which delays no expiry.
	Time int64
}

// CutImport returns the frames that store an import's offsets. It fails with an *InvalidError.
func CutImport(stream string, in topic.Imported) ([]ImportFrame, error) {
	if err := checkImport(in); err != nil {
		return nil, &InvalidError{fmt.Errorf("import of offsets %d to %d into stream %q: %w", in.From, in.To, stream, err)}
	}
	if in.Trimmed {
		return nil, nil
	}
	c := importCutter{next: in.From}
	for i := range in.Batches {
		c.addBatch(&in.Batches[i])
	}
	c.addHole(in.To, c.lastTime)
	return c.frames, nil
}

func checkImport(in topic.Imported) error {
	if in.From < 0 || in.To < in.From || in.To > maxImportOffset {
		return fmt.Errorf("offsets must ascend from 0 to at most %d", int64(maxImportOffset))
	}
	if in.Trimmed && (in.From != 0 || len(in.Batches) > 0) {
		return fmt.Errorf("deleted offsets must start at 0 and have no batches, but they have %d", len(in.Batches))
	}
	next := in.From
	for i := range in.Batches {
		for j := range in.Batches[i].Records {
			offset := in.Batches[i].Records[j].Offset
			if offset < next || offset >= in.To {
				return fmt.Errorf("the record at offset %d is out of order or out of range", offset)
			}
			next = offset + 1
		}
	}
	return nil
}

// importCutter is one call of CutImport.
type importCutter struct {
	frames         []ImportFrame
	next, lastTime int64
	room           int64 // the bytes that can be merged into the last frame
}

func (c *importCutter) addBatch(b *topic.Batch) {
	for i := range b.Records {
		b.Records[i].Transaction = 0 // only committed records are imported
	}
	rows := topic.Rows(b.Records, nil)
	shareOf := (&segment.Batch{Rows: rows, SentBytes: b.SentBytes}).SentShares()
	for first := 0; first < len(rows); {
		from := b.Records[first].Offset
		n := rowsInFrame(rows[first:first+consecutive(b.Records[first:])], false)
		f := ImportFrame{From: from, To: from + int64(n), Rows: rows[first : first+n : first+n]}
		f.SentBytes = shareOf(f.Rows)
		if n == len(rows) {
			f.Packed = packedForm(b)
		}
		c.addHole(from, rows[first].Time)
		c.addRows(f)
		first += n
	}
}

// consecutive counts the records before the first hole.
func consecutive(records []topic.Record) int {
	n := 1
	for n < len(records) && records[n].Offset == records[0].Offset+int64(n) {
		n++
	}
	return n
}

func (c *importCutter) addHole(to, time int64) {
	if to > c.next {
		c.frames = append(c.frames, ImportFrame{From: c.next, To: to, Time: time})
		c.next, c.room = to, 0
	}
}

func (c *importCutter) addRows(f ImportFrame) {
	c.next, c.lastTime = f.To, f.Rows[len(f.Rows)-1].Time
	if f.Packed != nil {
		c.frames, c.room = append(c.frames, f), 0
		return
	}
	size := uncompressedBytes(f.Rows)
	if size > c.room {
		c.frames, c.room = append(c.frames, f), mergedBytes-size
		return
	}
	last := &c.frames[len(c.frames)-1]
	last.To, last.Rows, last.SentBytes = f.To, append(last.Rows, f.Rows...), last.SentBytes+f.SentBytes
	c.room -= size
}
