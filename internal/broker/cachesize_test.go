package broker

import (
	"testing"

	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/server/memlimit"
)

func TestCachesStayWithinTheirShares(t *testing.T) {
	heap := memlimit.Of(128 << 20)
	b := Parts{Catalog: memory.New(memory.Options{})}.New(RoleReader, Options{Heap: heap})
	source, data := &load{feed: &feed{}}, make([]byte, PageBytes)
	var peakPages int64
	for range 4096 {
		b.feeds.insert(&page{load: source, data: data})
		peakPages = max(peakPages, int64(b.feeds.bytes))
	}
	if share := int64(heap.FollowerPages()); peakPages > share || peakPages < share/2 {
		t.Errorf("the followers' pages peaked at %d bytes, and their share is %d", peakPages, share)
	}
	if b.mirrorTails.heap != heap {
		t.Errorf("mirror tails are sized for a heap of %d bytes, want %d", b.mirrorTails.heap, heap)
	}
}
