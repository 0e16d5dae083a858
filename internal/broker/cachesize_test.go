package broker

import (
	"strconv"
	"testing"

	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/server/memlimit"
)

func TestCachesStayWithinTheirShares(t *testing.T) {
	heap := memlimit.Of(128 << 20)
	b := Parts{Catalog: memory.New(memory.Options{})}.New(RoleReader, Options{Heap: heap})
	source, data := &load{feed: &feed{}}, make([]byte, PageBytes)
	var peakPages, peakRefs int64
	for i := range 4096 {
		b.feeds.insert(&page{load: source, data: data})
		b.sharedRefs.entry(sharedKey{object: strconv.Itoa(i)}, maxSharedRef)
		peakPages, peakRefs = max(peakPages, int64(b.feeds.bytes)), max(peakRefs, b.sharedRefs.bytes)
	}
	for name, c := range map[string]struct{ peak, share int64 }{
		"follower pages": {peakPages, int64(heap.FollowerPages())},
		"shared refs":    {peakRefs, heap.SharedRefs()},
	} {
		if c.peak > c.share || c.peak < c.share/2 {
			t.Errorf("%s peaked at %d bytes, and its share is %d", name, c.peak, c.share)
		}
	}
	if b.mirrorTails.heap != heap {
		t.Errorf("mirror tails are sized for a heap of %d bytes, want %d", b.mirrorTails.heap, heap)
	}
}
