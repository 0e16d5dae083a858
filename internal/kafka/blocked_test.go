package kafka

import (
	"testing"
	"time"
)

func TestOnlyAProducerWithABacklogIsBlocked(t *testing.T) {
	t.Parallel()
	const full = 16 << 10
	for name, c := range map[string]struct {
		round   []int // the requests that follow one upload's responses
		apart   time.Duration
		blocked bool
	}{
		"five full batches": {[]int{full, full, full, full, full}, time.Millisecond, true},
		"one in flight":     {[]int{full}, time.Millisecond, true},
		"catches up":        {[]int{full, full, full, 900, 300}, time.Millisecond, false},
		"large batches":     {[]int{50 * full, full, full, full, full}, time.Millisecond, false},
		"small records":     {[]int{100}, time.Millisecond, false},
		"at its own pace":   {[]int{full, full, full}, 40 * time.Millisecond, false},
		"many in flight":    {[]int{full, full, full, full, full, full, full, full}, time.Millisecond, false},
	} {
		var b backlog
		now := time.Unix(1, 0)
		for round := range 30 {
			for _, bytes := range c.round {
				now = now.Add(c.apart)
				prompt, _ := b.arrive(now)
				if b.judge(prompt, bytes, "app\n", "host"); round > blockedScore && (b.client == `"app\n" at host`) != c.blocked {
					t.Fatalf("%s: the blocked client is %q in round %d", name, b.client, round)
				}
			}
			now = now.Add(250 * time.Millisecond)
			for range c.round {
				b.Respond(now, 1)
			}
		}
	}
}
