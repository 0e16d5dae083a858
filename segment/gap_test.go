package segment

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/strandline/strandline/internal/kafka/stored/records"
)

// keyedFrames has records of 20 bytes, with seqs of other streams between their batches.
func keyedFrames(t testing.TB, n, perBatch int) (raw []byte, rows []Row) {
	random := rand.New(rand.NewPCG(1, 2))
	for seq, at := Seq(1000), int64(1.7e18); len(rows) < n; seq += Seq(random.IntN(300)) {
		b := Batch{Stream: "topics/application-counts-changelog/7", First: seq, Producer: "~p0123456789abcdef0123456789abcdef", Sequence: uint64(len(rows))}
		for range perBatch {
			at += random.Int64N(20) * 1e6
			r := records.Record{Offset: int64(len(rows)), Key: fmt.Appendf(nil, "%08d", random.IntN(1e8)), Value: fmt.Appendf(nil, "%012x", random.Int64N(1<<48))}
			rows, seq = append(rows, Row{Seq: seq, Time: at, Txn: r.AppendAttributes(nil, nil), Payload: r.Value}), seq+1
		}
		b.Rows = rows[len(rows)-perBatch:]
		raw = mustDo(AppendFrame(raw, uuidOf(1), int64(len(raw)), KindBatch, 0, mustDo(AppendBatch(nil, &b))(t)))(t)
	}
	return raw, rows
}

func allButEvery(n uint64) func(*Row) bool {
	return func(r *Row) bool { return le.Uint64(r.Txn[records.OffsetAt:])%n != n-1 }
}

func rowsTally(t testing.TB, raw []byte) Tally {
	tally := mustDo(TallyFrames(raw))(t)
	tally.Raw = 0
	return tally
}

// cleanAndStore returns the frames as a reader gets them.
func cleanAndStore(t testing.TB, raw []byte, dead func(*Row) bool) (out, stored []byte, c Chunk) {
	t.Helper()
	cleaned, _, err := CleanFrames(nil, raw, dead)
	stored = mustDo(EncodeChunk(new([]byte), &c, mustDo(cleaned, err)(t)))(t)
	out = mustDo(DecodeChunk(&c, stored))(t)
	if got, want := rowsTally(t, out), rowsTally(t, raw); got != want || len(out) != len(cleaned) || c.Codec.HasGaps() && c.Stored >= c.Raw {
		t.Fatalf("tally %+v, want %+v; %d bytes of %d in chunk %+v", got, want, len(out), len(cleaned), c)
	}
	return out, stored, c
}

// wantSurvivors reads as programs do that know no gaps, and returns the gaps.
func wantSurvivors(t *testing.T, raw []byte, all []Row, dead func(*Row) bool) (gaps []Gap) {
	t.Helper()
	var byFrames, byRows []Row
	for b, err := range Frames(raw) {
		byFrames = append(byFrames, mustDo(b, err)(t).Rows...)
	}
	for len(raw) > 0 {
		f, n, err := ParseChunkFrame(raw)
		if raw = raw[mustDo(n, err)(t):]; f.Kind != KindBatch {
			_, g, err := f.Gap()
			gaps = append(gaps, mustDo(g, err)(t))
		}
		for rows, row := f.Rows(), (Row{}); rows.Next(&row); {
			byRows = append(byRows, row)
		}
	}
	want := slices.DeleteFunc(slices.Clone(all), func(r Row) bool { return dead(&r) })
	if !slices.EqualFunc(byFrames, want, equalRow) || !slices.EqualFunc(byRows, want, equalRow) {
		t.Fatalf("%d and %d rows differ from the %d survivors", len(byFrames), len(byRows), len(want))
	}
	return gaps
}

func TestCleanedSize(t *testing.T) {
	for _, perBatch := range []int{1, 50} {
		raw, rows := keyedFrames(t, 20_000, perBatch)
		for _, every := range []int{2, 100} {
			dead, live := allButEvery(uint64(every)), 20*len(rows)/every
			out, _, c := cleanAndStore(t, raw, dead)
			t.Logf("batches of %d, one in %d survives: %.2f times the live bytes", perBatch, every, float64(c.Stored)/float64(live))
			if gaps := wantSurvivors(t, out, rows, dead); len(gaps) != len(rows)/every || int(c.Stored) > live*9/4 {
				t.Errorf("%d gaps and %d stored bytes for %d live ones", len(gaps), c.Stored, live)
			}
			raw = out
		}
	}
}

func TestCleanPackedFrames(t *testing.T) {
	seg, rows := mixedSegment(t, 300)
	obj, footer := bundle(t, seg, BundleOptions{})
	c := &footer.Chunks[1]
	raw := mustDo(DecodeChunk(c, obj[c.Offset:c.End()]))(t)
	dead := func(r *Row) bool { return r.Seq == rows[0].Seq }
	out, _, _ := cleanAndStore(t, raw, dead)
	wantSurvivors(t, out, rows, dead)
	wantSurvivors(t, mustDo(Unpack(nil, out))(t), rows, dead)
	for i, codec := range kafkaCodecs {
		if _, p := kafkaBatch(codec, 1, 300); bytes.Contains(out, p.Data) != (i > 0) {
			t.Errorf("%s: only untouched batches keep their compressed records", codec)
		}
	}
	out, _, _ = cleanAndStore(t, out, func(*Row) bool { return true })
	if gaps := wantSurvivors(t, out, nil, nil); len(gaps) != 8 || gaps[0].Offset != 40 || gaps[1].Offset != -1 || bytes.Contains(out, []byte("vvv")) {
		t.Errorf("want one gap for each run of offsets, and no value: %+v", gaps)
	}
}

func TestCutsInGapsAddUp(t *testing.T) {
	raw, _ := keyedFrames(t, 12, 3)
	raw, _, _ = cleanAndStore(t, raw, allButEvery(8))
	whole := rowsTally(t, raw)
	for at := whole.First; at <= whole.Last; at++ {
		_, sum, err := CutRows(raw, 0, at-1)
		rest, tally, err2 := CutRows(raw, at, whole.Last)
		o := firstOrigin(t, mustDo(rest, err2)(t))
		if tally.First < at || o.Gap && o.Offset != int64(sum.Rows) {
			t.Fatalf("cut at %d: %+v after %d rows", at, o, sum.Rows)
		}
		sum.Add(tally)
		if sum.Raw = 0; err != nil || sum != whole {
			t.Fatalf("cut at %d: %+v, want %+v; %v", at, sum, whole, err)
		}
	}
}

func firstOrigin(t *testing.T, raw []byte) records.Origin {
	return mustDo((&Frame{Payload: raw[FrameHeaderBytes:FrameLen(raw)]}).Origin())(t)
}

func TestGoldenCleaned(t *testing.T) {
	raw, _ := keyedFrames(t, 9, 3)
	raw, _, _ = cleanAndStore(t, raw, allButEvery(5))
	golden(t, "cleaned-frames", raw)
	golden(t, "cleaned-chunk", mustDo(stripFrames(raw))(t))
}

func FuzzCleanedChunk(f *testing.F) {
	raw, _ := keyedFrames(f, 9, 3)
	for _, every := range []uint64{2, 5, 100} {
		out, _, c := cleanAndStore(f, raw, allButEvery(every))
		f.Add(mustDo(stripFrames(out))(f), uint16(c.Raw), uint64(1001))
	}
	f.Fuzz(func(t *testing.T, stored []byte, size uint16, at uint64) {
		_, _, _ = decodeGap(stored)
		c := Chunk{Codec: CodecCleaned, Stored: int64(len(stored)), Raw: int64(size)}
		c.CRC, c.Sum = checksums(stored)
		raw, err := DecodeChunk(&c, stored)
		if err == nil {
			raw, err = Unpack(nil, raw)
		}
		if err == nil {
			_, err = TallyFrames(raw)
		}
		if err != nil && !IsStructural(err) {
			t.Fatal(err)
		}
		if err != nil || !hasGap(raw) || rowsTally(t, raw).Last > 1<<62 { // a gap spans fewer than 2^63 seqs
			return
		}
		raw, _, _ = cleanAndStore(t, raw, func(r *Row) bool { return at>>(r.Seq%8)&1 == 0 })
		if rest, tally, err := CutRows(raw, Seq(at), 1<<63); err != nil || mustDo(TallyFrames(rest))(t) != tally {
			t.Fatalf("cut at %d: %+v, %v", at, tally, err)
		}
	})
}
