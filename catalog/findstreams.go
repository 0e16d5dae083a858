package catalog

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/strandline/strandline/segment"
)

// Trims maps a stream to its first seq in one epoch that no trim or delete has removed.
// It is a cache: clear it to see later trims.
type Trims map[string]segment.Seq

// maxTrims bounds the streams that Trims keeps from one Load to the next.
const maxTrims = 50_000

// Load makes sure that t has an entry for each of names, which may repeat. It may drop other
// entries. A stream that the catalog does not know has never been trimmed.
func (t Trims) Load(ctx context.Context, c Catalog, epoch segment.Epoch, names []string) error {
	if len(t) > maxTrims {
		clear(t)
	}
	var missing []string
	for _, name := range names {
		if _, ok := t[name]; !ok {
			t[name], missing = 0, append(missing, name)
		}
	}
	for page := range slices.Chunk(missing, MaxPage) {
		streams, err := c.FindStreams(ctx, page)
		if err != nil {
			clear(t)
			return fmt.Errorf("look up trimmed streams: %w", err)
		}
		for i := range streams {
			switch s := &streams[i]; {
			case s.LiveFrom.Epoch == epoch:
				t[s.Name] = s.LiveFrom.Seq
			case s.LiveFrom.Epoch > epoch:
				t[s.Name] = math.MaxUint64
			}
		}
	}
	return nil
}
