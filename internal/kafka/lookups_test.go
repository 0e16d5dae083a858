package kafka

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestRepeatedLookups(t *testing.T) {
	t.Parallel()
	const lookups = 100
	for name, tc := range map[string]struct {
		keys    int
		backoff time.Duration
		delayed int
	}{
		"a tight loop":   {keys: 1, delayed: lookups - freeLookups - 1},
		"with a backoff": {keys: 1, backoff: 100 * time.Millisecond},
		"different keys": {keys: lookups},
	} {
		synctest.Test(t, func(t *testing.T) {
			var l repeatedLookups
			delayed := 0
			for i := range lookups {
				asked := time.Now()
				l.pace(t.Context(), strconv.Itoa(i%tc.keys))
				if time.Now().After(asked) {
					delayed++
				}
				time.Sleep(tc.backoff)
			}
			if delayed != tc.delayed {
				t.Errorf("%s: %d lookups were delayed, want %d", name, delayed, tc.delayed)
			}
		})
	}
}
