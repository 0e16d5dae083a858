package segment

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

func TestChunksStaySmallWhenCompressionDrops(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	b := newBuilder(t, uuidOf(1), plainStart())
	for range 10 {
		b.batch("s", Row{Payload: make([]byte, 100<<10)})
	}
	for range 50 {
		b.batch("s", Row{Payload: randomBytes(rng, 100<<10)})
	}
	seg := b.seal()
	obj, _ := bundle(t, seg, BundleOptions{})
	f := reopen(t, obj)
	for _, c := range f.Chunks {
		if c.Stored > 2*ChunkReadTarget {
			t.Errorf("the chunk of rows %d to %d has %d bytes", c.First, c.Last, c.Stored)
		}
	}
	var back memFile
	if err := RestoreSegment(f, rawOf(obj, f), &back); err != nil || !bytes.Equal(back.b, seg) {
		t.Fatal("the restored segment differs:", err)
	}
}
