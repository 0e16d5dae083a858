package chainread

import (
	"strconv"
	"testing"
)

func TestSharedRefsStayWithinTheirShare(t *testing.T) {
	const share = 4 << 20
	var r Reader
	r.sharedRefs.maxBytes = share
	var peak int64
	for i := range 4096 {
		r.sharedRefs.entry(sharedKey{object: strconv.Itoa(i)}, maxSharedRef)
		peak = max(peak, r.sharedRefs.bytes)
	}
	if peak > share || peak < share/2 {
		t.Errorf("the cache peaked at %d bytes, and its share is %d", peak, share)
	}
}
