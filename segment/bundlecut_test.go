package segment

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
)

// meteredSegment counts the reads of a segment.
type meteredSegment struct {
	io.ReaderAt
	reads, bytes int
}

func (m *meteredSegment) ReadAt(p []byte, off int64) (int, error) {
	m.reads, m.bytes = m.reads+1, m.bytes+len(p)
	return m.ReaderAt.ReadAt(p, off)
}

// meterBundle counts the reads of WriteTo, and checks that the slot restores the segment.
func meterBundle(t *testing.T, seg []byte) (*meteredSegment, *Footer) {
	t.Helper()
	m := &meteredSegment{ReaderAt: bytes.NewReader(seg)}
	plan := mustDo(PlanBundle(m, int64(len(seg))))(t)
	m.reads, m.bytes = 0, 0
	var obj bytes.Buffer
	f := mustDo(plan.WriteTo(&obj, BundleOptions{}))(t)
	var back memFile
	if err := RestoreSegment(f, rawOf(obj.Bytes(), f), &back); err != nil || !bytes.Equal(back.b, seg) {
		t.Fatal("the restored segment differs:", err)
	}
	return m, f
}

// paddedRow has size bytes, of which the first are random and the rest are zero.
func paddedRow(rng *rand.ChaCha8, random, size int) Row {
	payload := make([]byte, size)
	_, _ = rng.Read(payload[:random]) // it never fails
	return Row{Payload: payload}
}

func TestSmallFramesShareReads(t *testing.T) {
	const frames = 20_000
	rng := rand.NewChaCha8([32]byte{})
	b := newBuilder(t, uuidOf(1), plainStart())
	for range frames {
		b.batch(fmt.Sprint(rng.Uint64()%200), paddedRow(rng, 8, 250))
	}
	if m, _ := meterBundle(t, b.seal()); m.reads > frames/50 {
		t.Errorf("%d reads for %d frames", m.reads, frames)
	}
}

func TestOnlyOneOfSimilarStreamsIsMeasured(t *testing.T) {
	const streams = 5
	rng := rand.NewChaCha8([32]byte{})
	b := newBuilder(t, uuidOf(1), plainStart())
	for i := range streams * 10 {
		b.batch(fmt.Sprint(i%streams), paddedRow(rng, 5<<10, 100<<10))
	}
	seg := b.seal()
	m, f := meterBundle(t, seg)
	if m.bytes > len(seg)+ChunkReadTarget || len(f.Chunks) != 1+streams {
		t.Errorf("read %d bytes of %d, and wrote %d chunks", m.bytes, len(seg), len(f.Chunks))
	}
}

// unevenSegment has a stream that compresses well, followed by two that do not.
func unevenSegment(t *testing.T) []byte {
	rng := rand.NewChaCha8([32]byte{})
	b := newBuilder(t, uuidOf(1), plainStart())
	for range 20 {
		b.batch("a", paddedRow(rng, 100, 50<<10))
		b.batch("b", paddedRow(rng, 70<<10, 100<<10))
		b.batch("c", paddedRow(rng, 250<<10, 250<<10))
	}
	return b.seal()
}

func TestAStreamThatCompressesWorseIsDivided(t *testing.T) {
	_, f := meterBundle(t, unevenSegment(t))
	for _, c := range f.Chunks {
		if c.Stored > ChunkReadTarget*7/4 {
			t.Errorf("a chunk of %q has %d bytes", c.Stream, c.Stored)
		}
	}
}

// everyNth takes every nth offer of work.
type everyNth struct{ n, offers int }

func (h *everyNth) TryGo(work func()) bool {
	h.offers++
	if h.offers%h.n != 0 {
		return false
	}
	go work()
	return true
}

func TestAHelperCanJoinAndLeaveABundle(t *testing.T) {
	rng := rand.NewChaCha8([32]byte{})
	b := newBuilder(t, uuidOf(1), plainStart())
	for i := range 6 {
		b.batch(fmt.Sprint(i), paddedRow(rng, 100<<10, sectionBytes))
	}
	seg, helper := b.seal(), &everyNth{n: 2}
	serial, _ := bundle(t, seg, BundleOptions{})
	if helped, _ := bundle(t, seg, BundleOptions{Helper: helper}); !bytes.Equal(serial, helped) {
		t.Error("the helper changed the slot")
	}
	if helper.offers < 3 {
		t.Errorf("%d offers, want at least 3: one for each pair of sections", helper.offers)
	}
}

func TestParallelBundle(t *testing.T) {
	seg := unevenSegment(t)
	serial, _ := bundle(t, seg, BundleOptions{})
	if parallel, _ := bundle(t, seg, BundleOptions{Helper: &everyNth{n: 1}}); !bytes.Equal(serial, parallel) {
		t.Error("two goroutines wrote another slot than one")
	}
	plan := mustDo(PlanBundle(bytes.NewReader(seg), int64(len(seg))))(t)
	for _, p := range plan.places[1:4] { // the first frames of both goroutines
		seg[p.off+p.bytes/2] ^= 1
		if _, err := plan.WriteTo(io.Discard, BundleOptions{Helper: &everyNth{n: 1}}); !errors.Is(err, ErrCorrupt) {
			t.Errorf("the frame at %d changed after the plan: %v", p.off, err)
		}
		seg[p.off+p.bytes/2] ^= 1
	}
}

func TestBusyInterleavedStreamsAreDivided(t *testing.T) {
	effort.Long(t)
	const streams, frames, frameBytes = 16, 30, 40 << 10
	for name, c := range map[string]struct {
		streamOf    func(frame int) int
		randomBytes int
		chunks      int // of each stream
	}{
		"interleaved":    {func(i int) int { return i % streams }, frameBytes / 4, 4},
		"consecutive":    {func(i int) int { return i / frames }, frameBytes / 4, 1},
		"incompressible": {func(i int) int { return i % streams }, frameBytes, 2},
	} {
		rng := rand.NewChaCha8([32]byte{})
		b := newBuilder(t, uuidOf(1), plainStart())
		for i := range streams * frames {
			b.batch(fmt.Sprint(c.streamOf(i)), paddedRow(rng, c.randomBytes, frameBytes))
		}
		if _, f := meterBundle(t, b.seal()); len(f.Chunks) != 1+streams*c.chunks {
			t.Errorf("%s: %d chunks of rows, want %d", name, len(f.Chunks)-1, streams*c.chunks)
		}
	}
}
