package coldload

import (
	"context"
	"errors"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// A Kafka consumer's read continues a page, and then stays open.
func TestReadDropsThePreviousPageOnceItIsPastIt(t *testing.T) {
	r := &Reader{cfg: Config{}.WithDefaults()}
	rd, ref := &reading{reader: r, kept: r.newChunkSet()}, &catalog.Ref{Key: "object"}
	rd.kept.put(chunkID{key: ref.Key}, make([]byte, 1<<20), 1<<20)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := rd.read(ctx, new(span), []piece{{ref: ref, chunk: segment.Chunk{Offset: 1 << 20, Stored: 1, Raw: 1}}})
	if !errors.Is(err, context.Canceled) || rd.kept.memory != 0 {
		t.Errorf("the read holds %d bytes of the previous page: %v", rd.kept.memory, err)
	}
}
