package segment

import (
	"bytes"
	"slices"
	"testing"

	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/records/recordstest"
)

var kafkaCodecs = []records.Codec{records.Gzip, records.Snappy, records.LZ4, records.Zstd}

// kafkaBatch has null and empty fields, headers, a link, and times out of order.
func kafkaBatch(codec records.Codec, first Seq, valueBytes int) (*Batch, *Packed) {
	all := []records.Record{
		{Time: 9e6, Key: []byte("k"), Value: bytes.Repeat([]byte("v"), valueBytes), Headers: []records.Header{{Key: "h", Value: []byte("1")}, {Key: "h"}}},
		{Time: -1e6},
		{Time: 1e18, Key: []byte{}, Value: []byte{}, Headers: []records.Header{{Value: []byte{}}}},
	}
	b, link := &Batch{Stream: "topics/t/0", First: first, Producer: "p", Sequence: 3}, bytes.Repeat([]byte{7}, records.LinkBytes)
	for i, r := range all {
		r.Offset = int64(40 + i)
		b.Rows, link = append(b.Rows, Row{Seq: first + Seq(i), Time: r.Time, Txn: r.AppendAttributes(nil, link), Payload: r.Value}), nil
	}
	return b, recordstest.Pack(codec, len(all), func(i int) records.Record { return all[i] })
}

// mixedSegment alternates packed and plain frames.
func mixedSegment(t testing.TB, valueBytes int) (seg []byte, rows []Row) {
	s := newBuilder(t, uuidOf(9), plainStart())
	for _, codec := range kafkaCodecs {
		b, p := kafkaBatch(codec, s.next, valueBytes)
		s.frame(KindBatch, mustDo(AppendPacked(nil, b, p))(t))
		s.next += 3
		rows = append(append(rows, b.Rows...), Row{Seq: s.next, Payload: []byte("plain")})
		s.batch(b.Stream, rows[len(rows)-1])
	}
	return s.seal(), rows
}

func wantChunkRows(t *testing.T, raw []byte, want []Row) {
	t.Helper()
	var got []Row
	for b, err := range Frames(raw) {
		got = append(got, mustDo(b, err)(t).Rows...)
	}
	if !slices.EqualFunc(got, want, equalRow) || mustDo(TallyFrames(raw))(t) != tallyOf(want, len(raw)) {
		t.Fatalf("%d rows differ from the %d that were written", len(got), len(want))
	}
}

// The golden files are only read, because a codec's output can change with its library.
func TestGoldenPacked(t *testing.T) {
	made, want := mixedSegment(t, 300)
	seg := fromDump(t, "packed-segment", func() []byte { return made })
	obj := fromDump(t, "packed-slot", func() []byte { obj, _ := bundle(t, seg, BundleOptions{}); return obj })
	var scanned []Row
	for f, err := range mustDo(NewScanner(bytes.NewReader(seg), int64(len(seg))))(t).All() {
		if mustDo(f, err)(t).Kind != KindBatch {
			continue
		}
		scanned = append(scanned, mustDo(rowsOf(*f))(t)...)
		if o := mustDo(f.Origin())(t); o.Data != nil && !bytes.Equal(f.Payload, mustDo(AppendPacked(nil, new(mustDo(DecodeBatch(f.Payload))(t)), &o.Packed))(t)) {
			t.Errorf("the %s frame is encoded differently now", o.Codec)
		}
	}
	if !slices.EqualFunc(scanned, want, equalRow) {
		t.Errorf("scanned %v", scanned)
	}
	wantPackedSlot(t, seg, obj, want)
}

// transactionFrame returns a packed payload whose rows belong to transaction 258.
func transactionFrame(t testing.TB, link []byte) ([]byte, []Row) {
	b, record := &Batch{Stream: "s", First: 1}, func(i int) records.Record {
		return records.Record{Offset: int64(i), Key: []byte("k"), Transaction: 258}
	}
	for i := range 2 {
		b.Rows, link = append(b.Rows, Row{Seq: Seq(1 + i), Txn: new(record(i)).AppendAttributes(nil, link)}), nil
	}
	p := recordstest.Pack(records.Snappy, len(b.Rows), record)
	payload := mustDo(AppendPacked(nil, b, p))(t)
	if len(payload) != PackedBytes(b, p) {
		t.Errorf("%d bytes, but PackedBytes is %d", len(payload), PackedBytes(b, p))
	}
	return payload, b.Rows
}

func TestGoldenPackedTransaction(t *testing.T) {
	made, want := transactionFrame(t, bytes.Repeat([]byte{7}, records.LinkBytes))
	payload := fromDump(t, "packed-transaction", func() []byte { return made })
	wantChunkRows(t, mustDo(AppendFrame(nil, UUID{}, 0, KindBatch, 0, payload))(t), want)
	o := mustDo((&Frame{Payload: payload}).Origin())(t)
	if o.Transaction != 258 || !bytes.Equal(payload, mustDo(AppendPacked(nil, new(mustDo(DecodeBatch(payload))(t)), &o.Packed))(t)) {
		t.Errorf("the frame of transaction %d is encoded differently now", o.Transaction)
	}
}

func wantPackedSlot(t *testing.T, seg, obj []byte, want []Row) *Footer {
	t.Helper()
	f := reopen(t, obj)
	var all []byte
	for i := 1; i < len(f.Chunks); i++ {
		raw := mustDo(rawOf(obj, f)(i))(t)
		again := f.Chunks[i]
		stored := mustDo(EncodeChunk(new([]byte), &again, raw))(t)
		if tally := mustDo(TallyFrames(raw))(t); !tally.Matches(&f.Chunks[i]) || !bytes.Equal(mustDo(DecodeChunk(&again, stored))(t), raw) {
			t.Errorf("chunk %d differs from its entry, or changes in a round trip", i)
		}
		all = append(all, raw...)
	}
	wantChunkRows(t, all, want)
	wantChunkRows(t, mustDo(Unpack(nil, all))(t), want)
	var file memFile
	restored := make([]byte, len(seg))
	if err := RestoreSegment(f, rawOf(obj, f), &file); err != nil || readFull(&file, restored, 0) != nil || !bytes.Equal(restored, seg) {
		t.Errorf("the restored segment differs: %v", err)
	}
	return f
}

func TestPackedChunksAreBoundedByTheirRows(t *testing.T) {
	seg, want := mixedSegment(t, 3<<20)
	obj, _ := bundle(t, seg, BundleOptions{})
	for _, c := range wantPackedSlot(t, seg, obj, want).Chunks {
		if c.Raw > maxGrowth+ChunkReadTarget {
			t.Errorf("a chunk of %d bytes expands to %d", c.Stored, c.Raw)
		}
	}
}

func TestACutLeavesNothingOfAPackedBatch(t *testing.T) {
	seg, want := mixedSegment(t, 300)
	obj, f := bundle(t, seg, BundleOptions{})
	raw := mustDo(rawOf(obj, f)(1))(t)
	for from := range want {
		cut, _, err := CutRows(raw, want[from].Seq, want[len(want)-1].Seq)
		wantChunkRows(t, mustDo(cut, err)(t), want[from:])
		first, _, err := ParseChunkFrame(cut)
		if o := mustDo(new(mustDo(first, err)(t)).Origin())(t); (o.Data != nil) != (from%4 == 0) {
			t.Errorf("from row %d, the first frame has %d packed bytes", from, len(o.Data))
		}
	}
}

func TestPackedKeysOfAnyLength(t *testing.T) {
	b, record := &Batch{Stream: "s", First: 1}, func(i int) records.Record { return records.Record{Offset: int64(i), Key: make([]byte, i)} }
	for i := range 300 {
		b.Rows = append(b.Rows, Row{Seq: Seq(1 + i), Txn: new(record(i)).AppendAttributes(nil, nil)})
	}
	payload := mustDo(AppendPacked(nil, b, recordstest.Pack(records.Snappy, len(b.Rows), record)))(t)
	wantChunkRows(t, mustDo(AppendFrame(nil, UUID{}, 0, KindBatch, 0, payload))(t), b.Rows)
}

func FuzzPacked(f *testing.F) {
	for _, codec := range kafkaCodecs {
		b, p := kafkaBatch(codec, 5, 40)
		f.Add(mustDo(AppendPacked(nil, b, p))(f))
	}
	payload, _ := transactionFrame(f, nil)
	f.Add(payload)
	f.Fuzz(func(t *testing.T, payload []byte) {
		b, err := DecodeBatch(payload)
		_, originErr := (&Frame{Payload: payload}).Origin()
		var c Chunk
		raw, chunkErr := EncodeChunk(new([]byte), &c, mustDo(AppendFrame(nil, UUID{}, 0, KindBatch, 0, payload))(t))
		if chunkErr == nil {
			raw, chunkErr = DecodeChunk(&c, raw)
		}
		for _, e := range []error{err, originErr, chunkErr} {
			if e != nil && !IsStructural(e) {
				t.Fatal(e)
			}
		}
		if err == nil && payload[0]&batchExpanded == 0 {
			wantChunkRows(t, mustDo(raw, chunkErr)(t), b.Rows)
		}
	})
}
