package topic

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
)

// KeepEnds saves the ends of partitions whose last rows are about to be deleted. It needs no owner.
// It skips a partition whose last row is lost or corrupt, because such rows must be deletable.
func (f Finder) KeepEnds(ctx context.Context, streams []string) error {
	for page := range slices.Chunk(streams, Page) {
		ends, err := f.readableEnds(ctx, page)
		if err != nil {
			return err
		}
		if err := SaveEnds(ctx, f.Catalog, ends); err != nil {
			return err
		}
	}
	return nil
}

func (f Finder) readableEnds(ctx context.Context, streams []string) (map[string]End, error) {
	var mu sync.Mutex
	ends := map[string]End{}
	err := f.Ends(ctx, streams, func(stream string, e End) {
		mu.Lock()
		defer mu.Unlock()
		ends[stream] = e
	})
	if err != nil {
		return nil, err
	}
	for _, stream := range streams {
		if _, found := ends[stream]; found {
			continue
		}
		switch end, err := f.End(ctx, stream); {
		case isDamage(err):
		case err != nil:
			return nil, err
		case end.HasUnsavedGap(): // this is an estimate, and the owner may know the exact end
		default:
			ends[stream] = end
		}
	}
	return ends, nil
}

func isDamage(err error) bool {
	return objread.IsLost(err) || errors.Is(err, catalog.ErrCorrupt)
}
