package segment

import (
	"bytes"
	"errors"
	"math"
	"testing"

	"github.com/strandline/strandline/internal/kafka/stored/records"
)

// holedSegment has a hole after each of some packed batches, and a stream with only a hole.
func holedSegment(t testing.TB, batches int) []byte {
	s := newBuilder(t, uuidOf(9), plainStart())
	hole := func(stream string, rows uint64) {
		s.frame(KindGap, mustDo(AppendHole(nil, &Hole{Stream: stream, First: s.next, Offset: 7, Rows: rows, Time: 1e18}))(t))
		s.next += Seq(rows)
	}
	hole("only", 1<<40)
	for range batches {
		b, p := kafkaBatch(records.Zstd, s.next, 300)
		s.frame(KindBatch, mustDo(AppendPacked(nil, b, p))(t))
		s.next += 3
		hole(b.Stream, 1)
	}
	return s.seal()
}

func TestGoldenHoles(t *testing.T) {
	seg := fromDump(t, "holes-segment", func() []byte { return holedSegment(t, 4) })
	made, _ := bundle(t, seg, BundleOptions{})
	for _, obj := range [][]byte{made, fromDump(t, "holes-slot", func() []byte { return made })} {
		f := reopen(t, obj)
		if c := f.Chunks; c[1].Codec != CodecSparse || c[1].Rows != 1<<40 || c[2].Codec != CodecGapsZstd || c[2].Rows != 16 {
			t.Errorf("chunks: %+v", c)
		}
		var file memFile
		restored := make([]byte, len(seg))
		if err := RestoreSegment(f, rawOf(obj, f), &file); err != nil || readFull(&file, restored, 0) != nil || !bytes.Equal(restored, seg) {
			t.Errorf("the restored segment differs: %v", err)
		}
	}
	if d := mustDo(DescribeSegment(bytes.NewReader(seg), int64(len(seg)), 2))(t); d.Problem != "" || d.Kinds["gap"] != 5 {
		t.Errorf("description: %s", d.Text())
	}
}

func TestHoleLimits(t *testing.T) {
	for h, want := range map[Hole]error{
		{Stream: "a", First: 1, Rows: maxHoleSeq}:               nil,
		{Stream: "a", First: 2, Rows: maxHoleSeq}:               ErrTooLarge,
		{Stream: "a", First: math.MaxUint64, Rows: 5}:           ErrTooLarge,
		{Stream: "a", First: 1}:                                 ErrInvalid,
		{Stream: "a", First: 1, Rows: 1, Offset: -1}:            ErrInvalid,
		{Stream: "a", First: 1, Rows: 1, Offset: math.MaxInt64}: ErrInvalid,
		{Stream: "~audit/0", First: 1, Rows: 1}:                 ErrName,
	} {
		if payload, err := AppendHole(nil, &h); !errors.Is(err, want) || err == nil && len(payload) != h.Bytes() {
			t.Errorf("%+v: %d bytes, %v; want %v", h, len(payload), err, want)
		}
	}
}

// A segment accepts a gap only if that has the next seqs, all of them.
func FuzzHoleInSegment(f *testing.F) {
	base := plainStart().Base
	for _, tally := range []Tally{{First: base, Last: base + 2, Rows: 3}, {First: base, Last: base + 2, Rows: 2}, {First: base + 1, Last: base + 1, Rows: 1}} {
		f.Add((&Gap{Tally: tally}).appendFrame(nil, []byte("a"))[FrameHeaderBytes:])
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		_, g, err := decodeGap(payload)
		valid := err == nil && g.First == base && g.Last == base+Seq(g.Rows)-1
		s := newBuilder(t, uuidOf(9), plainStart())
		s.frame(KindGap, payload)
		s.next = max(base, g.Last+1)
		seg := s.seal()
		if _, err := PlanBundle(bytes.NewReader(seg), int64(len(seg))); (err == nil) != valid {
			t.Fatalf("%+v: %v", g, err)
		}
		if valid {
			obj, _ := bundle(t, seg, BundleOptions{})
			footer := reopen(t, obj)
			if err := RestoreSegment(footer, rawOf(obj, footer), new(memFile)); err != nil {
				t.Fatal(err)
			}
		}
	})
}
