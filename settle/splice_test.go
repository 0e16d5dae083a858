package settle

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/segment"
)

func (x *tier) storedBytesOf(r *catalog.Ref) []byte {
	x.t.Helper()
	b, _, err := x.store.ReadRange(x.t.Context(), r.Key, r.Offset, r.Stored)
	must(x.t, err)
	return b
}

// smallSlots are enough for two items of eight MiB and a short one.
const smallSlots = 70

func (x *tier) smallSlot(others ...write) {
	x.slot(append(others, write{stream: "s", rows: 256, size: 1000})...)
}

// settleSmallSlots settles stream s, and counts the slots whose compressed bytes are in the output.
// The tier's cleanup reads every row back.
func (x *tier) settleSmallSlots() (kept int, output *segment.Footer) {
	x.t.Helper()
	var sources [][]byte
	for _, r := range x.refsOf("s") {
		sources = append(sources, x.storedBytesOf(&r))
	}
	cfg := now()
	cfg.WorkBytes = minItemBytes
	x.settle(x.settler(cfg))
	body, _, err := x.store.ReadAll(x.t.Context(), x.keyOf("s"), 1<<30)
	must(x.t, err)
	for _, b := range sources {
		if bytes.Contains(body, b[len(b)/4:][:256]) { // within the first block
			kept++
		}
	}
	output, _, err = readTail(x.t.Context(), x.store, x.keyOf("s"))
	must(x.t, err)
	return kept, output
}

func TestChunksThatCompressWellAreNotCompressedAgain(t *testing.T) {
	effort.Long(t)
	for _, others := range []int{1, 2000} {
		x := newTier(t)
		for range smallSlots {
			x.smallSlot(write{stream: "other", rows: others})
		}
		kept, output := x.settleSmallSlots()
		if kept < smallSlots/2 || len(output.Chunks) > smallSlots/2 {
			t.Errorf("%d of %d chunks kept their compression, in %d chunks", kept, smallSlots, len(output.Chunks))
		}
		for i, c := range output.Chunks {
			if target := min(interleavedTarget(&c, interleavedMin), segment.ChunkReadTarget); c.Stored > 2*target {
				t.Errorf("chunk %d has %d bytes, want about %d", i, c.Stored, target)
			}
		}
	}
}

func TestChunksWithDistantRepeatsAreCompressedAgain(t *testing.T) {
	x := newTier(t)
	for i := range uint64(smallSlots) {
		x.rng = rand.New(rand.NewPCG(1, i%5))
		x.slot(write{stream: "s", rows: 20, size: 1000, noise: true}, write{stream: "s", rows: 1, size: 240_000})
	}
	before := x.refsOf("s")[0].Stored * smallSlots
	if _, output := x.settleSmallSlots(); output.Chunks[len(output.Chunks)-1].End() > before*9/10 {
		t.Errorf("%d bytes became %d", before, output.Chunks[len(output.Chunks)-1].End())
	}
}

func TestSplicingKeepsNoDeletedRow(t *testing.T) {
	x := newTier(t)
	for range smallSlots {
		x.smallSlot()
	}
	x.trim("s", 100)
	if kept, output := x.settleSmallSlots(); kept == 0 || output.Chunks[0].First != 100 {
		t.Errorf("%d chunks were spliced, and the object starts at seq %d", kept, output.Chunks[0].First)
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
