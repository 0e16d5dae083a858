package probe

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// cutBytes estimates, by sequence numbers, how much of a live chunk no live ref serves.
// It is at least 1 if a row at either end of the chunk is not served. of indexes the
// refs of the chunk's stream.
func cutBytes(c *segment.Chunk, refs []catalog.LiveRef, of []int) int64 {
	low, high := c.Last, c.First
	for _, j := range of {
		r := &refs[j]
		first, last := max(c.First, r.First), min(c.Last, r.Last)
		if r.LiveFrom.Epoch == c.Epoch {
			first = max(first, r.LiveFrom.Seq)
		}
		if first <= last && !dead(r) {
			low, high = min(low, first), max(high, last)
		}
	}
	cut := (low - c.First) + (c.Last - high)
	if cut == 0 {
		return 0
	}
	return max(1, int64(float64(c.Stored)*float64(cut)/float64(c.Last-c.First+1)))
}

// StoredBefore reads an object's footer and returns, for each stream in liveFrom, the
// stored size of the chunks that hold rows before the given position. Streams without
// such rows are left out, and an object that does not exist has none.
func StoredBefore(ctx context.Context, store Store, key string, liveFrom map[string]segment.Pos) (map[string]int64, error) {
	stored := map[string]int64{}
	tail, err := objread.Footer(ctx, store, objread.Object{Key: key})
	if errors.Is(err, objstore.ErrNotFound) {
		return stored, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the footer of %s: %w", key, err)
	}
	for i := range tail.Footer.Chunks {
		if c := &tail.Footer.Chunks[i]; (segment.Pos{Epoch: c.Epoch, Seq: c.First}).Less(liveFrom[c.Stream]) {
			stored[c.Stream] += c.Stored
		}
	}
	return stored, nil
}
