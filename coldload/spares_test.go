package coldload

import "testing"

func TestSparesFitAndStayWithinTheirLimit(t *testing.T) {
	s := &spares{maxBytes: 256 << 10}
	for n := int64(minSpareBytes); n <= s.maxBytes; n += n / 17 {
		b := s.take(n)
		if size := int64(cap(b)); size < n || size > n+n/4 {
			t.Fatalf("got a buffer of %d bytes for %d", size, n)
		}
		s.put(b)
		if allocations := testing.AllocsPerRun(5, func() { s.put(s.take(n)) }); allocations > 0 || s.bytes > s.maxBytes {
			t.Fatalf("%d bytes: %v allocations, and %d bytes are idle", n, allocations, s.bytes)
		}
	}
}
