package memlimit

import (
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// Unlike buffers, caches stay full, so the shares in this file add up to less than half of the heap.

// The sizes of caches without a limit.
const (
	DefaultFollowerPages = 64 << 20
	defaultMirrorTails   = 64 << 20
	defaultSharedRefs    = 16 << 20
	defaultChunks        = 64 << 20
	defaultRecentPlans   = 16 << 20
	defaultSchemas       = 32 << 20
)

const (
	// usefulTailBytes is what each chain may keep beyond defaultMirrorTails, if the heap allows it.
	usefulTailBytes = 256 << 10
	// footerBytes is about what a reader keeps for each of coldload.Config.Footers.
	footerBytes = 640 << 10
)

// FollowerPages returns the bytes of encoded rows that followers share.
func (h Heap) FollowerPages() int { return int(h.Share(12, DefaultFollowerPages)) }

// MirrorTail returns the bytes of mirrored rows that each of the polled chains may keep.
func (h Heap) MirrorTail(chains int) int {
	n := int64(max(chains, 1))
	return int(h.Share(32, max(defaultMirrorTails, n*usefulTailBytes)) / n)
}

// SharedRefs returns the bytes of published rows that cursors and repeated reads share.
func (h Heap) SharedRefs() int64 { return h.Share(64, defaultSharedRefs) }

// RecentPlans returns the bytes in which a writer keeps where its recently read streams start.
func (h Heap) RecentPlans() int64 { return h.Share(128, defaultRecentPlans) }

// Schemas returns the bytes of compiled schemas that a server keeps.
func (h Heap) Schemas() int { return int(h.Share(32, defaultSchemas)) }

// StreamCaches bounds one streamops.Manager. A broker and an auditor have one each, and only the
// broker's measures lag. Its share has an entry for every partition that the heap allows.
func (h Heap) StreamCaches() streamops.CacheSizes {
	return streamops.CacheSizes{
		ExpiryBytes: h.Share(32, streamops.DefaultExpiryCacheBytes),
		LagBytes:    h.Share(12, streamops.DefaultLagCacheBytes),
	}
}

// chunks returns the value of coldload.Config.CacheBytes.
func (h Heap) chunks() int64 { return h.Share(36, defaultChunks) }

// footers returns the value of coldload.Config.Footers.
func (h Heap) footers() int { return h.tasks(32*footerBytes, coldload.DefaultFooters) }

// localIndex returns the value of localtier.Config.IndexBytes.
func (h Heap) localIndex() int64 { return int64(h) / 8 }
