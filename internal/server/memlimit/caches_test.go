package memlimit

import (
	"testing"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
)

func cacheSizes(h Heap, shards int) map[string]int64 {
	return map[string]int64{
		"follower pages": int64(h.FollowerPages()),
		"mirror tails":   int64(h.MirrorTail(shards) * shards),
		"shared refs":    h.SharedRefs(),
		"schemas":        int64(h.Schemas()),
		"expiry":         2 * h.StreamCaches().ExpiryBytes, // in the broker and the auditor
		"lag":            h.StreamCaches().LagBytes,
		"recent plans":   h.RecentPlans(),
		"chunks":         h.Reader().CacheBytes,
		"footers":        int64(h.Reader().Footers) * footerBytes,
		"local index":    h.Writer(localtier.Config{}, uint32(shards)).IndexBytes,
	}
}

func TestCachesFitTheLimit(t *testing.T) {
	for limit := int64(128 << 20); limit < 1<<40; limit += limit / 2 {
		for _, shards := range []int{1, 4, 1000, 65536} {
			var total int64
			for name, size := range cacheSizes(Of(limit), shards) {
				if size <= 0 {
					t.Errorf("limit %d, %d shards: %s has no share", limit, shards, name)
				}
				total += size
			}
			if total > int64(Of(limit))/2 {
				t.Errorf("limit %d, %d shards: caches take %d bytes, over half of the heap", limit, shards, total)
			}
		}
	}
}

func TestCachesKeepTheirDefaultsWithEnoughMemory(t *testing.T) {
	defaults := map[string]int64{
		"follower pages": 64 << 20,
		"mirror tails":   64 << 20,
		"shared refs":    16 << 20,
		"schemas":        32 << 20,
		"expiry":         2 * streamops.DefaultExpiryCacheBytes,
		"lag":            streamops.DefaultLagCacheBytes,
		"footers":        coldload.DefaultFooters * footerBytes,
	}
	for _, h := range []Heap{0, Of(3 << 30), Of(1 << 40)} {
		for name, want := range defaults {
			if got := cacheSizes(h, 4)[name]; got != want {
				t.Errorf("heap %d: %s has %d bytes, want %d", h, name, got, want)
			}
		}
	}
	if got := Heap(0).MirrorTail(1000); got != usefulTailBytes {
		t.Errorf("without a limit, each of 1,000 chains keeps %d bytes, want %d", got, usefulTailBytes)
	}
}
