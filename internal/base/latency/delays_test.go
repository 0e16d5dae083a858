package latency

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLimitsGrowBetweenBounds(t *testing.T) {
	for d, want := range map[Delays]time.Duration{
		{minCatalogDelay - 1, minBucketDelay - 1}: time.Second,
		{Catalog: time.Second}:                    17 * time.Second,
		{Bucket: 5 * time.Second}:                 21 * time.Second,
		{time.Hour, time.Hour}:                    65 * time.Second,
	} {
		if got := d.ForBoth(time.Second); got != want {
			t.Errorf("%+v extends a second to %v, want %v", d, got, want)
		}
	}
}

func TestOnlyLastingSlowResponsesAreADelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		for i, step := range []struct {
			calls
			want time.Duration
		}{
			{calls{count: 5}, 0},
			{calls{count: 5, take: slow, fail: true}, 0},
			{calls{count: 2, take: slow}, 0},
			{calls{count: 1, take: slow}, slow},
			{calls{count: 1, take: fast}, 0},
		} {
			step.run(&m)
			if got := m.Delay(); got != step.want {
				t.Errorf("step %d: the delay is %v, want %v", i, got, step.want)
			}
		}
	})
}
