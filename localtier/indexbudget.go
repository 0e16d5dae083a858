package localtier

import (
	"sync"

	"github.com/strandline/strandline/segment"
)

// indexedFrameBytes is the memory of one frame in a frameTable.
const indexedFrameBytes = 16

// indexBudget divides Config.IndexBytes among the shards of a writer. Half is divided equally, and
// the other half goes to the shards that need it first, so that a few busy shards are not limited
// by many idle ones. A nil budget has no limit.
type indexBudget struct {
	guaranteed int // frames for each shard

	mu       sync.Mutex
	spare    int // frames that no shard has borrowed
	borrowed map[segment.Shard]int
}

func newIndexBudget(bytes int64, shards uint32) *indexBudget {
	if bytes == 0 {
		return nil
	}
	half := int(bytes / indexedFrameBytes / 2)
	return &indexBudget{guaranteed: half / int(max(shards, 1)), spare: half, borrowed: map[segment.Shard]int{}}
}

// grant returns how many of its frames a shard may keep. It replaces the shard's previous grant.
func (b *indexBudget) grant(shard segment.Shard, frames int) int {
	if b == nil {
		return frames
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	own := min(frames, b.guaranteed)
	b.spare += b.borrowed[shard]
	b.borrowed[shard] = min(frames-own, b.spare)
	b.spare -= b.borrowed[shard]
	return own + b.borrowed[shard]
}
