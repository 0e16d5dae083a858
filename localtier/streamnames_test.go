package localtier

import (
	"fmt"
	"testing"

	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

func TestStreamNumbersFindEachName(t *testing.T) {
	t.Parallel()
	const streams = 5000
	var n streamNumbers
	var early streamNames
	for i := range uint32(streams) {
		name := fmt.Sprint(i) // some are prefixes of others
		if _, known := n.number(name); known || n.add(name) != i {
			t.Fatalf("%q was known, or got another number", name)
		}
		if i == 10 {
			early = n.streamNames
		}
	}
	for i := range uint32(streams) {
		name := fmt.Sprint(i)
		number, known := n.number(name)
		ofBytes, _ := n.numberOfBytes([]byte(name))
		if !known || number != i || ofBytes != i || n.name(i) != name {
			t.Fatalf("%q has the numbers %d and %d, and %d has the name %q", name, number, ofBytes, i, n.name(i))
		}
	}
	if early.len() != 11 || early.name(10) != "10" {
		t.Errorf("an early copy has %d names", early.len())
	}
}

func TestFewerUploadsRunAtOnceWithManyStreams(t *testing.T) {
	t.Parallel()
	for streams, want := range map[int]int{100: 7, 37_000: 2, DefaultMaxStreams * 2: 2} {
		x := &index{maxHeld: maxHeldFrames}
		x.startAt(1)
		for i := range streams {
			x.add(&pendingFrame{stream: fmt.Sprint(i), first: segment.Seq(i + 1), rows: 1}, wal.Offset{Segment: 1, Byte: 200})
		}
		pool, cost := newUploadBudget(DefaultPublishing).of(wal.SealedSegment{Bytes: 32 << 20}, x.streamsIn(1))
		got := 0
		for pool.TryAcquire(cost) {
			got++
		}
		if got != want {
			t.Errorf("%d streams: %d uploads at once, want %d", streams, got, want)
		}
	}
}
