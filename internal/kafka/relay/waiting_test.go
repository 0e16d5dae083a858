package relay

import (
	"testing"
	"time"
)

func TestWaitingProducersGoDirectly(t *testing.T) {
	t.Parallel()
	const requests = 36_000 // an hour
	for name, c := range map[string]struct {
		waits       func(i int, direct bool) bool
		least, most int // direct requests
	}{
		"sometimes":         {func(i int, _ bool) bool { return i%3 == 0 }, 0, 0},
		"one long pause":    {func(i int, _ bool) bool { return i == 1000 }, 0, 0},
		"at startup":        {func(i int, _ bool) bool { return i < 30 }, 1, 70},
		"after failovers":   {func(i int, _ bool) bool { return i%6000 < 30 }, 6, 6 * 70},
		"always":            {func(int, bool) bool { return true }, requests - 20, requests},
		"only when relayed": {func(_ int, direct bool) bool { return !direct }, requests - 5*20, requests},
	} {
		var d waitDetector
		now, direct, count := time.Unix(1, 0), false, 0
		for i := range requests {
			if now = now.Add(100 * time.Millisecond); i == 1000 {
				now = now.Add(10 * time.Second)
			}
			if c.waits(i, direct) {
				d.Respond(now.Add(-time.Millisecond), 0)
			}
			if direct = d.produce(now); direct {
				count++
			} else {
				d.relayed = true
			}
		}
		if count < c.least || count > c.most {
			t.Errorf("%s: %d requests went directly, want %d to %d", name, count, c.least, c.most)
		}
	}
}

// These producers send on a timer, whenever their responses come.
func TestPacedProducersAreNotBlocked(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ requestMillis, responseMillis int }{
		"linger.ms=100, and an upload every 250 ms":           {101, 250},
		"linger.ms=100, and an upload every 60 ms":            {101, 60},
		"a request per partition, and an upload every 250 ms": {6, 250},
		"a request per partition, each acknowledged at once":  {6, 6},
	} {
		var d waitDetector
		direct := 0
		for millis := range 60_000 {
			now := time.UnixMilli(int64(millis))
			if millis%c.responseMillis == 4 {
				d.Respond(now, 0)
			}
			if millis%c.requestMillis == 0 && d.produce(now) {
				direct++
			}
		}
		if direct > 0 {
			t.Errorf("%s: %d requests went directly", name, direct)
		}
	}
}

// While traffic is too low for the bucket, a fast owner responds before each next request.
func TestPacedProducerWithQuickResponsesIsNotBlocked(t *testing.T) {
	t.Parallel()
	var d waitDetector
	for i := range 600 {
		now := time.UnixMilli(int64(101 * i))
		d.Request()
		if d.produce(now) {
			t.Fatalf("request %d went directly", i)
		}
		d.Respond(now.Add(60*time.Millisecond), 1)
	}
}

func TestRetriesAfterReconnectingGoDirectly(t *testing.T) {
	t.Parallel()
	var d waitDetector
	now := time.Unix(1, 0)
	for i, want := range []bool{false, false, true, true, true, false} {
		d.Request()
		if got := d.produce(now.Add(time.Millisecond)); got != want {
			t.Errorf("request %d goes directly: %t", i, got)
		}
		now = now.Add(250 * time.Millisecond)
		d.Respond(now, 1)
	}
}

// Evenly spread responses space the requests of a producer with a backlog too.
func TestSpacedBacklogGoesDirectly(t *testing.T) {
	t.Parallel()
	var d waitDetector
	relayed := 0
	for i := range 1000 {
		now := time.UnixMilli(int64(100 * i))
		if i >= UsualInFlight {
			d.Respond(now, 1)
		}
		d.Request()
		if !d.produce(now.Add(time.Millisecond)) {
			relayed++
		}
	}
	if relayed > 30 {
		t.Errorf("%d requests were relayed", relayed)
	}
}

// modelProducer sends whenever its linger has passed and it may have another request in flight.
type modelProducer struct{ lingerMillis, maxInFlight int }

// directPercent runs for ten minutes against an owner that responds every 250 ms. For 15 s of each
// minute, the bucket takes slowMillis longer. The producer reacts to a response after lagMillis.
func (p modelProducer) directPercent(slowMillis, lagMillis int) int {
	const detourMillis, uploadMillis = 175, 250
	var d waitDetector
	var due, noticed []int
	sent, requests, direct := 0, 0, 0
	for millis := range 600_000 {
		now := time.UnixMilli(int64(millis))
		for millis%uploadMillis == 0 && len(due) > 0 && due[0] <= millis {
			d.Respond(now, 1)
			due, noticed = due[1:], append(noticed, millis+lagMillis)
		}
		for len(noticed) > 0 && noticed[0] <= millis {
			noticed = noticed[1:]
		}
		if len(due)+len(noticed) == p.maxInFlight || millis-sent < p.lingerMillis {
			continue
		}
		trip := 50
		if millis%60_000 < 15_000 {
			trip += slowMillis
		}
		d.Request()
		if d.produce(now) {
			direct++
		} else {
			d.relayed = true
			trip += detourMillis
		}
		sent, due = millis, append(due, millis+trip)
		requests++
	}
	return 100 * direct / requests
}

func TestSlowBucketDoesNotChangeAProducersRoute(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		modelProducer
		least, most int // percent
	}{
		"linger.ms=100":          {modelProducer{101, 5}, 0, 0},
		"linger.ms=20":           {modelProducer{21, 5}, 95, 100},
		"a backlog":              {modelProducer{1, 5}, 95, 100},
		"one request in flight":  {modelProducer{101, 1}, 95, 100},
		"two requests in flight": {modelProducer{101, 2}, 95, 100},
	} {
		for _, slowMillis := range []int{0, 400, 900} {
			if got := c.directPercent(slowMillis, 0); got < c.least || got > c.most {
				t.Errorf("%s, %d ms slower: %d%% went directly, want %d to %d", name, slowMillis, got, c.least, c.most)
			}
		}
	}
}

// A distant or overloaded client reacts late. Through the bucket, its backlog would outlast delivery.timeout.ms.
func TestProducersThatReactLateKeepTheirRoute(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		modelProducer
		least, most int // percent
	}{
		"linger.ms=100":         {modelProducer{101, 5}, 0, 0},
		"linger.ms=400":         {modelProducer{401, 5}, 0, 0},
		"no limit in flight":    {modelProducer{30, 1000}, 0, 0},
		"a backlog":             {modelProducer{1, 5}, 95, 100},
		"one request in flight": {modelProducer{1, 1}, 95, 100},
	} {
		for _, lagMillis := range []int{25, 50, 100} {
			for _, slowMillis := range []int{0, 400} {
				if got := c.directPercent(slowMillis, lagMillis); got < c.least || got > c.most {
					t.Errorf("%s, %d ms late, %d ms slower: %d%% went directly, want %d to %d", name, lagMillis, slowMillis, got, c.least, c.most)
				}
			}
		}
	}
}
