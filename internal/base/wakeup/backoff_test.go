package wakeup

import (
	"math"
	"testing"
	"time"
)

func TestBackoff(t *testing.T) {
	for _, c := range []struct {
		failures           int
		first, limit, want time.Duration
	}{
		{0, 3, 100, 3},
		{5, 3, 100, 96},
		{6, 3, 100, 100},
		{0, 200, 100, 100},
		{4, 0, 100, 0},
		{math.MaxInt, 1, math.MaxInt64, math.MaxInt64},
		{math.MaxInt, 5 * time.Second, time.Hour, time.Hour},
	} {
		if got := Backoff(c.failures, c.first, c.limit); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
