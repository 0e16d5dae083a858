package reflimit

import (
	"fmt"
	"testing"
	"time"
)

const window = 250 * time.Millisecond

// shard uploads slots of one byte as often as its backlog allows.
type shard struct {
	Backlog
	now     time.Time
	transit int64
}

func (s *shard) upload(streams []string) time.Duration {
	s.now = s.now.Add(max(window, s.Interval(s.now)))
	s.transit++
	s.Add(Limits{}, Slot{Streams: streams, Bytes: 1, TransitBytes: s.transit}, s.now)
	return s.Interval(s.now)
}

func names(from, n int) (out []string) {
	for i := range n {
		out = append(out, fmt.Sprintf("%08d", from+i))
	}
	return out
}

func TestTheIntervalRisesAndFallsSmoothly(t *testing.T) {
	var s shard
	var last time.Duration
	streams := names(0, 500)
	for _, want := range []time.Duration{MaxInterval, 0} {
		for range 200 {
			if want == 0 {
				s.transit = 0
			}
			next := s.upload(streams)
			if (next - last).Abs() > MaxInterval/20 {
				t.Fatalf("the interval jumps from %v to %v", last, next)
			}
			last = next
		}
		if last != want || len(s.slots) > 100 {
			t.Errorf("the interval is %v with %d slots in memory, want %v", last, len(s.slots), want)
		}
	}
}

func TestASlowAuditorLevelsTheBacklog(t *testing.T) {
	const refsPerSecond = 2500 // a quarter of what the shard would produce
	var s shard
	var batch int64
	var done time.Time
	streams := names(0, 2500)
	for range 3000 {
		s.upload(streams)
		if s.now.After(done) {
			s.transit -= batch
			batch = s.transit
			done = s.now.Add(time.Duration(batch) * time.Second * time.Duration(len(streams)) / refsPerSecond)
		}
		if s.transit > slowestLoad*defaultSlots {
			t.Fatalf("%d slots are uncompacted", s.transit)
		}
	}
}

func TestNoDelayThatWouldSaveNothing(t *testing.T) {
	few, many := names(0, 32), names(0, 30_000)
	for name, upload := range map[string]func(*shard, int) time.Duration{
		"few streams":      func(s *shard, _ int) time.Duration { return s.upload(few) },
		"distinct streams": func(s *shard, i int) time.Duration { return s.upload(many[i%100*300:][:300]) },
		"too few slots to compact": func(s *shard, _ int) time.Duration {
			s.transit %= defaultSlots
			return s.upload(many)
		},
		"compaction is off": func(s *shard, _ int) time.Duration {
			s.transit = -1
			return s.upload(many)
		},
	} {
		var s shard
		for i := range 2000 {
			if got := upload(&s, i); got != 0 {
				t.Fatalf("%s: slot %d is followed by %v", name, i, got)
			}
		}
	}
}
