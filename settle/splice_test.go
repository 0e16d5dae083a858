package settle

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

func (x *tier) storedBytesOf(r *catalog.Ref) []byte {
	x.t.Helper()
	b, _, err := x.store.ReadRange(x.t.Context(), r.Key, r.Offset, r.Stored)
	must(x.t, err)
	return b
}

// settleSmallSlots settles stream s, and counts the slots whose compressed bytes are in the output.
// The tier's cleanup reads every row back.
func (x *tier) settleSmallSlots() (kept int, before, after int64) {
	x.t.Helper()
	var sources [][]byte
	for _, r := range x.refsOf("s") {
		sources, before = append(sources, x.storedBytesOf(&r)), before+r.Stored
	}
	x.settle(x.settler(now()))
	output, _, err := x.store.ReadAll(x.t.Context(), x.keyOf("s"), 1<<30)
	must(x.t, err)
	for _, b := range sources {
		if bytes.Contains(output, b[len(b)/2:][:256]) {
			kept++
		}
	}
	return kept, before, int64(len(output))
}

func TestChunksThatCompressWellAreNotCompressedAgain(t *testing.T) {
	const slots = 40
	for _, others := range []int{0, 7} {
		x := newTier(t)
		for range slots {
			x.slot(write{stream: "s", rows: 2000, text: true}, write{stream: "other", rows: 1 + others*2000, size: 8})
		}
		if kept, _, _ := x.settleSmallSlots(); kept != slots {
			t.Errorf("%d of %d chunks kept their compression", kept, slots)
		}
		footer, _, err := readTail(t.Context(), x.store, x.keyOf("s"))
		must(t, err)
		for i, c := range footer.Chunks {
			target := min(interleavedTarget(&c, interleavedMin)*11/10, segment.ChunkReadTarget)
			if c.Stored > target || c.Stored < target/2 && i < len(footer.Chunks)-1 {
				t.Errorf("chunk %d has %d bytes, want about %d", i, c.Stored, target)
			}
		}
	}
}

func TestChunksThatRepeatEachOtherAreCompressedAgain(t *testing.T) {
	x := newTier(t)
	for range 20 {
		x.rng = rand.New(rand.NewPCG(1, 2))
		x.slot(write{stream: "s", rows: 30, size: 1000, noise: true}, write{stream: "s", rows: 1, size: 20_000})
	}
	if _, before, after := x.settleSmallSlots(); after > before/4 {
		t.Errorf("%d bytes became %d", before, after)
	}
}

func TestSplicingKeepsNoDeletedRow(t *testing.T) {
	x := newTier(t)
	for range 20 {
		x.slot(write{stream: "s", rows: 2000, text: true})
	}
	x.trim("s", 3000)
	x.settle(x.settler(now()))
	footer, _, err := readTail(t.Context(), x.store, x.keyOf("s"))
	must(t, err)
	if first := footer.Chunks[0].First; first != 3000 {
		t.Errorf("the object starts at seq %d", first)
	}
}

func FuzzSpliceFrames(f *testing.F) {
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(false), zstd.WithSingleSegment(true))
	must(f, err)
	decoder, err := zstd.NewReader(nil)
	must(f, err)
	f.Cleanup(decoder.Close)
	f.Add([]byte("rows"), bytes.Repeat([]byte{7}, 300_000))
	f.Add(bytes.Repeat([]byte("abcd"), 50_000), encoder.EncodeAll([]byte("a frame"), nil))
	f.Fuzz(func(t *testing.T, a, b []byte) {
		_, _ = spliceFrames([][]byte{a, b}, 1) // arbitrary bytes must not cause a panic
		if len(a) == 0 || len(b) == 0 {
			return
		}
		want := bytes.Join([][]byte{a, b}, nil)
		frame, err := spliceFrames([][]byte{encoder.EncodeAll(a, nil), encoder.EncodeAll(b, nil)}, int64(len(want)))
		must(t, err)
		if got, err := decoder.DecodeAll(frame, nil); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%d bytes decode to %d others: %v", len(want), len(got), err)
		}
	})
}
