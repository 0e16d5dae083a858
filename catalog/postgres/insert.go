package postgres

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
)

// refColumns are the columns of a ref, in the order of the table, the narrow ones last.
var refColumns = []string{
	"stream", "first", "last", "object", "prev_seq", "off", "stored", "raw", "sum", "rows", "row_sum", "bytes", "min_time", "max_time", "chunks",
	"epoch", "shard", "prev_epoch", "crc", "codec",
}

// Of the columns, so many are int8; behind them come int4, and one int2.
const (
	wideColumns = 15
	intColumns  = 19
	allColumns  = 20
)

// values of a ref, in the order of refColumns.
func values(r *catalog.Ref, object int64) [allColumns]int64 {
	return [allColumns]int64{
		r.StreamID, int64(r.First), int64(r.Last), object, int64(r.PrevLast.Seq), r.Offset, r.Stored, r.Raw, int64(r.Sum),
		int64(r.Rows), int64(r.RowSum), r.Bytes, r.MinTime, r.MaxTime, column.Chunks(r),
		int64(r.Epoch), int64(r.Shard), int64(r.PrevLast.Epoch), int64(int32(r.CRC)), int64(r.Codec),
	}
}

// copyFrom is the number of refs from which on a COPY, which is a round trip of its own,
// is faster than a statement in the queue. Measured, COPY takes 60 % of the time a ref.
const copyFrom = 100

// insertRefs inserts refs that come sorted by their key, as a set.
func (t *tx) insertRefs(refs []catalog.Ref, object func(*catalog.Ref) int64) error {
	if len(refs) >= copyFrom {
		return t.copyRefs(refs, object)
	}
	var columns [allColumns][]int64
	for i := range refs {
		for j, v := range values(&refs[i], object(&refs[i])) {
			columns[j] = append(columns[j], v)
		}
	}
	args, casts := make([]any, len(columns)), make([]string, len(columns))
	for j := range columns {
		args[j], casts[j] = columns[j], fmt.Sprintf("$%d::int8[]", j+1)
	}
	t.execAll(len(refs), "INSERT INTO ref ("+strings.Join(refColumns, ", ")+") SELECT * FROM unnest("+strings.Join(casts, ", ")+")", args...)
	return nil
}

const (
	copyHeader  = "PGCOPY\n\xff\r\n\x00\x00\x00\x00\x00\x00\x00\x00\x00"
	copyTrailer = "\xff\xff"
	copiedRef   = 2 + wideColumns*12 + (intColumns-wideColumns)*8 + 6
)

// copyRefs sends the queue, and then the refs in PostgreSQL's binary format, which is
// written here: the driver's own takes a value at a time out of an interface.
func (t *tx) copyRefs(refs []catalog.Ref, object func(*catalog.Ref) int64) error {
	if err := t.flush(); err != nil {
		return err
	}
	b := make([]byte, 0, len(copyHeader)+len(refs)*copiedRef+len(copyTrailer))
	b = append(b, copyHeader...)
	for i := range refs {
		b = appendRef(b, &refs[i], object(&refs[i]))
	}
	b = append(b, copyTrailer...)
	return t.hook.around(t, func() error {
		tag, err := t.c.PgConn().CopyFrom(t.ctx, bytes.NewReader(b), "COPY ref ("+strings.Join(refColumns, ", ")+") FROM STDIN BINARY")
		if err == nil && tag.RowsAffected() != int64(len(refs)) {
			err = fmt.Errorf("%d of %d refs were copied", tag.RowsAffected(), len(refs))
		}
		return err
	})
}

// appendRef appends a row: the number of its columns, and of each its length and bytes.
func appendRef(b []byte, r *catalog.Ref, object int64) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(len(refColumns)))
	for j, v := range values(r, object) {
		switch {
		case j < wideColumns:
			b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(b, 8), uint64(v))
		case j < intColumns:
			b = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(b, 4), uint32(v))
		default:
			b = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint32(b, 2), uint16(v))
		}
	}
	return b
}
