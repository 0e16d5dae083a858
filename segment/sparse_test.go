package segment

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/records/recordstest"
)

// zstdFrames has plain frames of 50 records each that were produced with zstd. change may be nil.
func zstdFrames(t testing.TB, n int, sentBytes int64, change func(*records.Record)) (raw []byte, rows []Row) {
	random := rand.New(rand.NewPCG(1, 2))
	for seq := Seq(1000); len(rows) < n; seq += Seq(random.IntN(3)) {
		b := Batch{Stream: "topics/counts/7", First: seq, Producer: "p", Sequence: uint64(len(rows)), SentBytes: sentBytes}
		for link := bytes.Repeat([]byte{byte(seq)}, records.LinkBytes); len(b.Rows) < 50; link = nil {
			offset := int64(len(rows) + len(b.Rows))
			r := records.Record{Offset: offset, Time: 1.7e18 + random.Int64N(20)*1e6, Key: fmt.Append(nil, offset), Value: fmt.Appendf(nil, "value %x", random.Uint64())}
			if change != nil {
				change(&r)
			}
			b.Rows, seq = append(b.Rows, Row{Seq: seq, Time: r.Time, Txn: r.AppendAttributes(nil, link), Payload: r.Value}), seq+1
		}
		payload := mustDo(AppendBatch(nil, &b))(t)
		payload[0] |= byte(records.Zstd) << batchCodecShift
		raw, rows = mustDo(AppendFrame(raw, uuidOf(1), int64(len(raw)), KindBatch, 0, payload))(t), append(rows, b.Rows...)
	}
	return raw, rows
}

func aboutEveryThird(r *Row) bool { return RowSum(*r)%3 == 0 }

// sentRecords decodes the batches in a sparse chunk as a consumer does, into rows without seqs and links.
func sentRecords(t *testing.T, stored []byte) (rows []Row) {
	for ; len(stored) > 0; stored = stored[FrameLen(stored):] {
		if o := firstOrigin(t, stored); o.Sparse {
			if o.Count > records.MaxMerged {
				t.Errorf("a batch has %d records", o.Count)
			}
			recordstest.Each(&records.Record{Packed: &o.Packed}, func(r *records.Record) {
				rows = append(rows, Row{Time: r.Time, Txn: r.AppendAttributes(nil, nil), Payload: r.Value})
			})
			continue
		}
		for b, err := range Frames(stored[:FrameLen(stored)]) {
			rows = append(rows, asRecords(mustDo(b, err)(t).Rows)...)
		}
	}
	return rows
}

// asRecords removes the seqs and links of rows.
func asRecords(rows []Row) (out []Row) {
	for _, row := range rows {
		if r := new(records.Record); r.SetRow(row.Time, row.Txn, row.Payload) {
			out = append(out, Row{Time: r.Time, Txn: r.AppendAttributes(nil, nil), Payload: r.Value})
		}
	}
	return out
}

func TestSparseChunkHasOnlyTheSurvivors(t *testing.T) {
	for name, change := range map[string]func(*records.Record){
		"plain":        nil,
		"transactions": func(r *records.Record) { r.Transaction = uint64(r.Offset / 2000) },
		"append time":  func(r *records.Record) { r.AppendTime, r.Time = true, 1.7e18+r.Offset/2000 },
		"lost offsets": func(r *records.Record) { r.Offset += r.Offset / 2000 << 32 },
		"tombstones":   func(r *records.Record) { r.Headers, r.Value = []records.Header{{Key: "h", Value: r.Value}, {}}, nil },
	} {
		raw, rows := zstdFrames(t, 8000, 900, change)
		for _, dead := range []func(*Row) bool{aboutEveryThird, func(r *Row) bool { return aboutEveryThird(r) || r.Seq%5 == 0 }} {
			out, stored, c := cleanAndStore(t, raw, dead)
			if c.Codec != CodecSparse || c.SentBytes != sentBytesOf(out) || rowsTally(t, stored) != rowsTally(t, raw) {
				t.Fatalf("%s: %+v", name, c)
			}
			wantSurvivors(t, out, rows, dead)
			want := asRecords(slices.DeleteFunc(slices.Clone(rows), func(r Row) bool { return dead(&r) }))
			if got := sentRecords(t, stored); !slices.EqualFunc(got, want, equalRow) {
				t.Errorf("%s: the %d stored records differ from the %d survivors", name, len(got), len(want))
			}
			raw = out
		}
	}
}

func TestChunksThatDoNotBecomeSparse(t *testing.T) {
	for name, test := range map[string]struct {
		sentBytes int64
		change    func(*records.Record)
	}{
		"release 0.4.0 may read it": {0, nil},
		"times in nanoseconds":      {900, func(r *records.Record) { r.Time += r.Offset }},
		"distant timestamps":        {900, func(r *records.Record) { r.SetTimestamp(r.Time) }},
		"small batches":             {900, func(r *records.Record) { r.Transaction = uint64(r.Offset / 5) }},
	} {
		raw, rows := zstdFrames(t, 1000, test.sentBytes, test.change)
		out, _, c := cleanAndStore(t, raw, aboutEveryThird)
		if wantSurvivors(t, out, rows, aboutEveryThird); c.Codec != CodecCleanedZstd {
			t.Errorf("%s: codec %s", name, c.Codec)
		}
	}
}

func TestCutsInSparseFrames(t *testing.T) {
	raw, rows := zstdFrames(t, 200, 900, nil)
	raw, stored, _ := cleanAndStore(t, raw, aboutEveryThird)
	for _, row := range rows {
		want, wantTally, _ := CutRows(raw, row.Seq, row.Seq+70)
		if got, tally, err := CutRows(stored, row.Seq, row.Seq+70); err != nil || tally != wantTally || !samePayloads(got, want) {
			t.Fatalf("cut at %d: %+v, want %+v; %v", row.Seq, tally, wantTally, err)
		}
	}
}

// smallSparseRun is one sparse frame before its compression, which can differ between versions of zstd.
func smallSparseRun(t testing.TB) sparseRun {
	raw, _ := zstdFrames(t, 50, 900, nil)
	raw, _, _ = cleanAndStore(t, raw, func(r *Row) bool { return r.Seq%20 > 1 })
	var b sparseBuilder
	b.gather(raw)
	b.run.Size, b.run.Data, b.run.heads = len(b.run.plain), b.run.plain, b.run.descriptions
	return b.run
}

func TestGoldenSparse(t *testing.T) {
	s := smallSparseRun(t)
	golden(t, "sparse-frame-uncompressed", s.appendFrame(nil))
}

func FuzzSparseFrame(f *testing.F) {
	run := smallSparseRun(f)
	f.Add(run.appendFrame(nil)[FrameHeaderBytes:])
	f.Fuzz(func(t *testing.T, payload []byte) {
		s, err := decodeSparse(payload)
		var raw []byte
		if err == nil {
			s.Data, s.heads = compress(nil, s.Data), compress(nil, s.heads)
			raw, err = Unpack(nil, s.appendFrame(nil))
		}
		if err == nil {
			_, err = TallyFrames(raw)
		}
		if err != nil && !IsStructural(err) {
			t.Fatal(err)
		}
		if err == nil && len(raw) != s.frameBytes {
			t.Fatalf("%d bytes of frames, want %d", len(raw), s.frameBytes)
		}
	})
}
