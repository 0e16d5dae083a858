package streamops

import (
	"sync"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

const (
	// memoAge is how long an unused entry is kept at least, or fullMemoAge if others need its place.
	memoAge, fullMemoAge = 15 * time.Minute, 2 * time.Minute
	// maxRefRuns bounds the runs of one ref.
	maxRefRuns = 1 << 16
	// fewRuns are always worth caching.
	fewRuns = 1000
)

// lagCache is what measurements keep, so that unchanged streams cost no bucket request.
type lagCache struct {
	runs     memo[runsKey, []span] // nil if the ref cannot be counted
	ends     memo[string, foundEnd]
	starts   memo[string, segment.Pos] // see loadSpans
	arrivals memo[segment.Chain, *arrivals]
	seen     memo[seenKey, time.Time]
}

type runsKey struct {
	object, stream string
	first          segment.Pos
	last           segment.Seq
	offset         int64
	erased         uint64 // rows of the stream
}

// foundEnd is valid while its basis is unchanged. end is nil if it cannot be read.
type foundEnd struct {
	basis endBasis
	end   *topic.End
}

type endBasis struct {
	live, last    segment.Pos
	saved, losses int64 // versions of state records
}

type seenKey struct {
	stream string
	at     Place
}

// seenFor returns the time since the first call for a place.
func (c *lagCache) seenFor(stream string, at Place) time.Duration {
	if first, ok := c.seen.get(seenKey{stream, at}); ok {
		return time.Since(first)
	}
	c.seen.put(seenKey{stream, at}, time.Now(), 1)
	return 0
}

// memo never evicts an entry that is in use, because every measurement would then download it again.
// Once it is full, it takes no new keys.
type memo[K comparable, V any] struct {
	mu      sync.Mutex
	entries map[K]*memoEntry[V]
	weight  int
	limit   int // of weight
	swept   time.Time
}

type memoEntry[V any] struct {
	value  V
	weight int
	used   bool // since the last sweep
}

func (m *memo[K, V]) get(key K) (value V, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	age := time.Since(m.swept)
	needsRoom := age > fullMemoAge && m.weight >= m.limit
	if age > memoAge || needsRoom {
		for k, e := range m.entries {
			if !e.used {
				m.weight -= e.weight
				delete(m.entries, k)
			}
			e.used = false
		}
		m.swept = time.Now()
	}
	e, ok := m.entries[key]
	if ok {
		value, e.used = e.value, true
	}
	return value, ok
}

func (m *memo[K, V]) put(key K, value V, weight int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if old, ok := m.entries[key]; ok {
		m.weight -= old.weight
	} else if m.weight >= m.limit {
		return
	} else if m.entries == nil {
		m.entries = map[K]*memoEntry[V]{}
	}
	m.entries[key], m.weight = &memoEntry[V]{value, weight, true}, m.weight+weight
}

func (m *memo[K, V]) size() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.weight
}
