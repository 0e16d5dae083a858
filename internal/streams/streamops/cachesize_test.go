package streamops

import (
	"testing"

	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/segment"
)

func TestCachesStayWithinTheirSizes(t *testing.T) {
	const size = 1 << 20
	m := New(memory.New(memory.Options{}), nil, nil)
	m.SizeCaches(CacheSizes{ExpiryBytes: size, LagBytes: size})
	for i := range int64(20_000) {
		m.chunks.put(refID{stream: i}, make([]segment.Chunk, 1))
		m.lag.runs.put(runsKey{offset: i}, nil, 1)
	}
	for name, used := range map[string]int{
		"expiry": m.chunks.size * cachedChunkBytes,
		"lag":    m.lag.runs.size() * memoWeightBytes,
	} {
		if used == 0 || used > size {
			t.Errorf("the %s cache has %d bytes, want 1 to %d", name, used, size)
		}
	}
}
