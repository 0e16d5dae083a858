package producerwindow

import (
	"fmt"
	"slices"
	"testing"
)

func TestSmallSetHasOneBucket(t *testing.T) {
	var s set
	for i := range smallSet + 2 {
		s.put(new(named(fmt.Sprint("p", i))))
		if small := i < smallSet; small != (len(s.buckets) == 1) {
			t.Fatalf("%d entries have %d buckets", s.len, len(s.buckets))
		}
		if _, found := s.get(fmt.Sprint("p", i/2)); !found {
			t.Fatalf("entry %d of %d is missing", i/2, s.len)
		}
		const middle = 1 << (bucketBits - 1)
		lower, upper := slices.Concat(s.between(0, middle)...), slices.Concat(s.between(middle, 2*middle)...)
		misplaced := slices.ContainsFunc(lower, func(e entry) bool { return e.bucket() >= middle })
		if len(lower)+len(upper) != i+1 || misplaced {
			t.Fatalf("the halves of %d entries have %d and %d", i+1, len(lower), len(upper))
		}
	}
}
