package feed

import (
	"testing"

	"github.com/strandline/strandline/internal/server/memlimit"
)

func TestPagesStayWithinTheirShare(t *testing.T) {
	heap := memlimit.Of(128 << 20)
	c := NewCache(nil, heap, nil)
	source, data := &load{feed: &feed{}}, make([]byte, PageBytes)
	peak := 0
	for range 4096 {
		c.insert(&page{load: source, data: data})
		peak = max(peak, c.bytes)
	}
	if share := heap.FollowerPages(); peak > share || peak < share/2 {
		t.Errorf("the pages peaked at %d bytes, and their share is %d", peak, share)
	}
}
