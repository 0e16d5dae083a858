package segment

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/strandline/strandline/internal/kafka/stored/records"
)

// gapFlags starts a gap frame's payload. No batch has this bit.
const gapFlags = 1 << 7

// Gap replaces consecutive rows of a stream that were erased or cleaned from a topic. They still
// count in the tallies of their chunk and ref, which tells them apart from lost rows.
//
// A gap does not record which of its seqs belong to other streams, and its RowSum may include that
// of earlier gaps. So the parts of a cleaned chunk add up to the whole, but a part's tally cannot be
// compared with that of another copy.
type Gap struct {
	Tally // without Raw
	// Offset is the Kafka offset of the first row, or -1 if the rows had none. Offsets are consecutive.
	Offset int64
}

// Seq returns the seq that stands for row i, counted from 0. The first row has First, and the others
// have the gap's last seqs.
func (g *Gap) Seq(i uint64) Seq {
	if i == 0 {
		return g.First
	}
	return g.Last - Seq(g.Rows-1-i)
}

// rowsThrough counts the rows up to and including a seq.
func (g *Gap) rowsThrough(seq Seq) uint64 {
	if seq < g.First {
		return 0
	}
	return g.Rows - min(uint64(g.Last-min(seq, g.Last)), g.Rows-1)
}

// Cut returns the rows in [from, to], which may be none. The sum stays with the last row.
func (g *Gap) Cut(from, to Seq) Gap {
	lo, hi := g.rowsThrough(max(from, 1)-1), g.rowsThrough(to)
	if lo >= hi {
		return Gap{}
	}
	part := *g
	if part.First, part.Last, part.Rows = g.Seq(lo), g.Seq(hi-1), hi-lo; hi < g.Rows {
		part.RowSum = 0
	}
	if g.Offset >= 0 {
		part.Offset += int64(lo)
	}
	return part
}

// Gap decodes a frame of KindGap.
func (f *Frame) Gap() (stream []byte, _ Gap, _ error) { return decodeGap(f.Payload) }

// Span returns the first and last seq of a batch or gap, without decoding its rows.
func (f *Frame) Span() (first, last Seq, err error) {
	_, first, last, err = spanOf(f.Payload)
	return first, last, err
}

func isGap(payload []byte) bool { return len(payload) > 0 && payload[0] == gapFlags }

func decodeGap(payload []byte) (stream []byte, g Gap, _ error) {
	r := newReader(payload, "gap")
	if flags := r.u8(); flags != gapFlags {
		r.fail("unknown flags %#x", flags)
	}
	stream, g = r.text(MaxStreamName, "stream name"), readGap(&r, gapBase{})
	if r.err == nil && !plainName(stream) {
		r.fail("invalid stream name %q", stream)
	}
	return stream, g, r.done()
}

// gapBase is what the fields of a gap are relative to. It is zero in a frame.
type gapBase struct {
	seq          Seq
	time, offset int64
}

func (g *Gap) appendFields(dst []byte, base gapBase) []byte {
	for _, n := range [...]uint64{uint64(g.First - base.seq), g.Rows, uint64(g.Last-g.First) + 1 - g.Rows, uint64(g.MaxTime - g.MinTime), g.RowSum} {
		dst = binary.AppendUvarint(dst, n)
	}
	return appendVarint(appendVarint(dst, g.MinTime-base.time), g.Offset-base.offset)
}

func readGap(r *reader, base gapBase) (g Gap) {
	g.First, g.Rows = base.seq+Seq(r.uvarint()), r.upTo(math.MaxInt64, "rows")
	others, duration := r.upTo(math.MaxInt64, "seqs of other streams"), r.uvarint()
	g.RowSum, g.MinTime, g.Offset = r.uvarint(), base.time+r.varint(), base.offset+r.varint()
	switch g.Last, g.MaxTime = g.First+Seq(g.Rows-1+others), g.MinTime+int64(duration); {
	case g.First == 0 || g.Rows == 0 || g.Last < g.First || g.Last == math.MaxUint64 || g.Rows == 1 && others > 0:
		r.fail("%d rows in seqs %d to %d", g.Rows, g.First, g.Last)
	case g.MaxTime < g.MinTime || g.Offset < -1 || g.Offset+int64(g.Rows) < 0:
		r.fail("offset %d with times %d to %d", g.Offset, g.MinTime, g.MaxTime)
	}
	return g
}

func (g *Gap) appendFrame(dst, stream []byte) []byte {
	dst, mark := BeginFrame(dst)
	dst = g.appendFields(appendText(append(dst, gapFlags), stream), gapBase{})
	sealFrame(dst[mark:], KindGap)
	return dst
}

// CleanFrames appends a chunk's raw bytes to dst, with gaps in place of the rows that dead reports,
// and returns how many those are. dead sees each row once, in order. Adjacent gaps are merged. The
// result has the tally of raw, apart from Raw, which can grow. dst must not overlap raw.
func CleanFrames(dst, raw []byte, dead func(*Row) bool) (out []byte, cleaned uint64, err error) {
	c := cleaner{out: dst, dead: dead}
	for off := 0; off < len(raw); {
		f, n, err := nextBatch(raw, off)
		if err != nil {
			return dst, 0, err
		}
		if err := c.take(&f, raw[off:off+n]); err != nil {
			return dst, 0, placed(err, UUID{}, 0, int64(off))
		}
		off += n
	}
	return c.finish(), c.cleaned, nil
}

// cleaner is one call of CleanFrames.
type cleaner struct {
	out     []byte
	dead    func(*Row) bool
	cleaned uint64
	seen    tallier // checks the stream and the order of frames
	batch   Batch
	shareOf func([]Row) int64 // see Batch.SentShares
	open    Gap               // not written yet
	// The last gap gets the sum of all. One sum each would be most of their size, and a hash of a
	// single deleted value.
	sum    uint64
	last   Gap
	lastAt int
}

func (c *cleaner) take(f *Frame, frame []byte) error {
	stream, first, last, err := spanOf(f.Payload)
	if err == nil {
		err = c.seen.follow(stream, first)
	}
	if err != nil {
		return err
	}
	if c.seen.Add(Tally{Last: last, Rows: 1}); f.Kind == KindGap {
		_, g, err := f.Gap()
		c.addGap(&g)
		return err
	}
	if err := DecodeBatchInto(f.Payload, &c.batch); err != nil {
		return err
	}
	rows, from := c.batch.Rows, 0
	for i := range rows {
		if !c.dead(&rows[i]) {
			continue
		}
		if from == 0 {
			c.shareOf = c.batch.SentShares()
		}
		if err := c.keep(rows[from:i], f.Payload[0]); err != nil {
			return err
		}
		c.drop(&rows[i])
		from = i + 1
	}
	if from > 0 {
		return c.keep(rows[from:], f.Payload[0])
	}
	c.closeGap()
	c.out = append(c.out, frame...)
	return nil
}

// keep writes some rows of the current batch as a plain frame.
func (c *cleaner) keep(rows []Row, flags byte) error {
	if len(rows) == 0 {
		return nil
	}
	c.closeGap()
	part := c.batch
	part.First, part.Rows, part.SentBytes = rows[0].Seq, rows, c.shareOf(rows)
	out, mark := BeginFrame(c.out)
	out, err := AppendBatch(out, &part)
	if err != nil {
		return err
	}
	out[mark+FrameHeaderBytes] |= flags & batchCodecMask
	sealFrame(out[mark:], KindBatch)
	c.out = out
	return nil
}

func (c *cleaner) drop(row *Row) {
	g := Gap{Offset: -1}
	if g.addRow(row); records.Marked(row.Txn) {
		if offset := le.Uint64(row.Txn[records.OffsetAt:]); offset < math.MaxInt64 {
			g.Offset = int64(offset)
		}
	}
	c.addGap(&g)
	c.cleaned++
}

func (c *cleaner) addGap(g *Gap) {
	next := c.open.Offset
	if next >= 0 {
		next += int64(c.open.Rows)
	}
	// Without offsets, only its seqs say which rows a gap has, so it must not span those of other streams.
	skipsSeqs := g.Offset < 0 && g.First != c.open.Last+1
	if c.open.Rows == 0 || g.Offset != next || skipsSeqs {
		c.closeGap()
		c.open.Offset = g.Offset
	}
	c.open.Add(g.Tally)
}

func (c *cleaner) closeGap() {
	if c.open.Rows > 0 {
		c.sum, c.open.RowSum = c.sum+c.open.RowSum, 0
		c.last, c.lastAt, c.open = c.open, len(c.out), Gap{}
		c.out = c.last.appendFrame(c.out, c.seen.stream)
	}
}

func (c *cleaner) finish() []byte {
	if c.closeGap(); c.last.Rows == 0 {
		return c.out
	}
	c.last.RowSum = c.sum
	return slices.Replace(c.out, c.lastAt, c.lastAt+int(FrameLen(c.out[c.lastAt:])), c.last.appendFrame(nil, c.seen.stream)...)
}

// recordedTally reads the fields that a gap and a sparse frame share.
func recordedTally(payload []byte) (stream []byte, _ Gap, _ error) {
	if isGap(payload) {
		return decodeGap(payload)
	}
	s, err := decodeSparse(payload)
	return s.stream, s.whole, err
}

// spanOf reads the stream and the seqs of a batch or gap.
func spanOf(payload []byte) (stream []byte, first, last Seq, _ error) {
	if isGap(payload) || isSparse(payload) {
		stream, g, err := recordedTally(payload)
		return stream, g.First, g.Last, err
	}
	r := newReader(payload, "batch")
	h := readBatchHead(&r)
	return h.stream, h.first, h.last(), r.err
}
