package segment

import (
	"fmt"
	"slices"
	"sync"

	"github.com/strandline/strandline/internal/kafka/stored/records"
)

// A batch frame has one of three forms, which share their head and yield the same rows:
//
//	plain     head | rows
//	packed    head | description | a Kafka producer's compressed records
//	expanded  head | the whole packed frame | rows
//
// Logs, the mirror and objects store the first two. DecodeChunk turns a packed frame into an expanded
// one, and EncodeChunk turns it back. Chunk.Raw counts expanded frames, so a reader that reserves
// that much has memory for the rows.

const (
	batchPacked   = 1 << 2
	batchExpanded = 1 << 3
	// The flags of every form can have the producer's codec.
	batchCodecShift = 4
	batchCodecMask  = 7 << batchCodecShift

	descriptionBytes = 1 + 5*8 + 2*4
	descriptionFlags = records.HasLink | records.HasAppendTime | records.HasTransaction
)

// Packed is a Kafka producer's compressed batch. Only the Kafka listener makes one.
type Packed = records.Packed

// packedBody follows the head of a packed frame.
type packedBody struct {
	Packed
	minTime  int64
	rowSum   uint64
	rowBytes int    // as a plain frame has them
	link     []byte // of the first row, or nil
}

// PackedBytes is the length of AppendPacked's output.
func PackedBytes(b *Batch, p *Packed) int {
	if p == nil || len(b.Rows) == 0 {
		return BatchBytes(b)
	}
	return headBytes(b) + descriptionBytes + len(linkAndTransaction(b.Rows[0].Txn)) + len(p.Data)
}

// linkAndTransaction returns the fields of the first row's attributes that follow a description.
func linkAndTransaction(attributes []byte) []byte {
	link := records.LinkIn(attributes)
	if records.TransactionIn(attributes) == 0 {
		return link
	}
	return attributes[records.LinkAt:][:len(link)+records.TransactionBytes]
}

// AppendPacked is AppendBatch for the rows that store p's records, with consecutive offsets. p may be nil.
func AppendPacked(dst []byte, b *Batch, p *Packed) ([]byte, error) {
	if p == nil {
		return AppendBatch(dst, b)
	}
	if err := checkBatch(b); err != nil {
		return dst, err
	}
	attributes, rowBytes := b.Rows[0].Txn, BatchBytes(b)-headBytes(b)
	if !records.Marked(attributes) || p.Codec == records.Uncompressed || p.Codec > records.Zstd || max(p.Size, expandedBytes(headBytes(b), PackedBytes(b, p), rowBytes)) > MaxFrameBytes {
		return dst, fmt.Errorf("%w: these %d rows cannot be packed", ErrInvalid, len(b.Rows))
	}
	var t Tally
	for i, row := range b.Rows {
		row.Seq = b.First + Seq(i)
		t.addRow(&row)
	}
	dst = appendHead(dst, b, batchPacked|byte(p.Codec)<<batchCodecShift)
	dst = append(dst, attributes[records.FlagsAt]&descriptionFlags)
	for _, n := range [...]uint64{le.Uint64(attributes[records.OffsetAt:]), uint64(p.BaseTime), uint64(t.MinTime), uint64(t.MaxTime), t.RowSum} {
		dst = le.AppendUint64(dst, n)
	}
	dst = le.AppendUint32(le.AppendUint32(dst, uint32(p.Size)), uint32(rowBytes))
	return append(append(dst, linkAndTransaction(attributes)...), p.Data...), nil
}

// expandedBytes is the length of an expanded payload.
func expandedBytes(head, packed, rows int) int {
	return head + uvarintLen(uint64(FrameHeaderBytes+packed)) + FrameHeaderBytes + packed + rows
}

// readPacked reads the rest of a packed payload.
func readPacked(r *reader, h *batchHead) (p packedBody) {
	flags := r.u8()
	p.Codec, p.Count, p.AppendTime = h.codec(), h.rows, flags&records.HasAppendTime != 0
	p.Offset, p.BaseTime, p.minTime, p.MaxTime, p.rowSum = int64(r.u64()), int64(r.u64()), int64(r.u64()), int64(r.u64()), r.u64()
	size, rowBytes := r.u32(), r.u32()
	if p.Size, p.rowBytes = int(size), int(rowBytes); flags&records.HasLink != 0 {
		p.link = r.take(records.LinkBytes)
	}
	if flags&records.HasTransaction != 0 {
		if p.Transaction = r.u64(); p.Transaction == 0 {
			r.fail("packed batch of transaction 0")
		}
	}
	switch p.Data = r.take(uint64(r.left())); {
	case flags&^descriptionFlags != 0:
		r.fail("unknown flags %#x of a packed batch", flags)
	case max(size, rowBytes) > MaxFrameBytes || expandedBytes(h.bytes, len(r.b), p.rowBytes) > MaxFrameBytes || len(p.Data) == 0:
		r.fail("%d packed bytes for %d of records and %d of rows", len(p.Data), size, rowBytes)
	case p.Offset < 0 || p.Offset+int64(p.Count) < 0 || p.minTime > p.MaxTime:
		r.fail("packed batch at offset %d with times %d to %d", p.Offset, p.minTime, p.MaxTime)
	}
	return p
}

func (p *packedBody) tally(h *batchHead) Tally {
	return Tally{First: h.first, Last: h.last(), Rows: uint64(h.rows), MinTime: p.minTime, MaxTime: p.MaxTime, RowSum: p.rowSum}
}

var (
	packedCodecs = records.Decompressor{Limit: MaxFrameBytes}
	plainRecords sync.Pool // of *[]byte
)

func (p *packedBody) decompress(dst []byte) (plain []byte, err error) {
	const slack = 64 // lets zstd copy whole words
	if dst = slices.Grow(dst[:0], p.Size+slack); p.Codec != records.Zstd {
		plain, _, err = packedCodecs.Decompress(dst, p.Codec, p.Data)
		return plain, err
	}
	d := zstdDecoders.get()
	defer zstdDecoders.put(d)
	return d.DecodeAll(p.Data, dst)
}

// appendRows appends the rows as a plain frame has them.
func (p *packedBody) appendRows(dst []byte) (_ []byte, err error) {
	plain, ok := plainRecords.Get().(*[]byte)
	if !ok {
		plain = new([]byte)
	}
	defer plainRecords.Put(plain)
	if *plain, err = p.decompress(*plain); err != nil {
		return nil, corrupt(0, "packed batch: %v", err)
	}
	var attributes []byte
	var previous int64
	link, end := p.link, len(dst)+p.rowBytes
	dst = slices.Grow(dst, p.rowBytes)
	err = p.Each(*plain, func(r *records.Record) {
		if len(dst) > end {
			return
		}
		out := append(appendVarint(dst, r.Time-previous), 0) // the length of the attributes usually takes one byte
		at := len(out)
		if out = r.AppendAttributes(out, link); len(out)-at < 0x80 {
			out[at-1] = byte(len(out) - at)
		} else {
			attributes = append(attributes[:0], out[at:]...)
			out = appendText(out[:at-1], attributes)
		}
		dst, previous, link = appendText(out, r.Value), r.Time, nil
	})
	if err != nil || len(dst) != end {
		return nil, corrupt(0, "packed batch: its records are not the %d rows of %d bytes that it describes", p.Count, p.rowBytes)
	}
	return dst, nil
}

// expandRows turns a reader that is after the head of a packed payload into one of its rows.
func expandRows(r *reader, h *batchHead) {
	if p := readPacked(r, h); r.err == nil {
		r.b, r.err = p.appendRows(nil)
		r.off = 0
	}
}

// Origin describes a batch or gap frame to the Kafka listener. It decodes no row.
func (f *Frame) Origin() (records.Origin, error) {
	if isSparse(f.Payload) {
		s, err := decodeSparse(f.Payload)
		return records.Origin{First: uint64(s.whole.First), Last: uint64(s.whole.Last), Sparse: true, Packed: s.Packed}, err
	}
	if isGap(f.Payload) {
		_, g, err := f.Gap()
		return records.Origin{First: uint64(g.First), Last: uint64(g.Last), Gap: true, Packed: Packed{Offset: g.Offset, Count: int(g.Rows)}}, err
	}
	r := newReader(f.Payload, "batch")
	h := readBatchHead(&r)
	if r.err == nil && h.original != nil {
		r = newReader(h.original[FrameHeaderBytes:], "batch")
		h = readBatchHead(&r)
	}
	o := records.Origin{First: uint64(h.first), Last: uint64(h.last())}
	if o.Codec = h.codec(); h.packed() {
		o.Packed = readPacked(&r, &h).Packed
	}
	return o, r.err
}
