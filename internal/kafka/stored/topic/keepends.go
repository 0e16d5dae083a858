package topic

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/segment"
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

// KeepTrimmed is KeepEnds for a slot that is about to be absorbed. It takes the last ref of each
// partition whose rows are deleted in the same transaction.
func (f Finder) KeepTrimmed(ctx context.Context, refs []*catalog.Ref) error {
	for page := range slices.Chunk(refs, Page) {
		ends, err := f.endsOfRefs(ctx, page)
		if err != nil {
			return err
		}
		if err := saveTrimmed(ctx, f.Catalog, ends); err != nil && !isDamage(err) {
			return err
		}
	}
	return nil
}

// endsOfRefs returns the zero End for a ref that is damaged or has no offset.
func (f Finder) endsOfRefs(ctx context.Context, refs []*catalog.Ref) (map[string]End, error) {
	picked, picks := make([]End, len(refs)), make([]slotread.Pick, len(refs))
	for i, ref := range refs {
		picks[i] = slotread.Pick{Ref: ref, From: ref.Last, Found: func(row segment.Row, _ int64) {
			if r, numbered := FromRow(row); numbered {
				picked[i] = End{Last: ref.LastPos(), Next: r.Offset + 1}
			}
		}, Cleaned: func(g segment.Gap, _ int64) {
			if g.Offset >= 0 && g.Last == ref.Last {
				picked[i] = End{Last: ref.LastPos(), Next: g.Offset + int64(g.Rows)}
			}
		}}
	}
	slotread.PickRows(ctx, f.Classes, picks)
	ends := map[string]End{}
	for i, ref := range refs {
		if ends[ref.Stream] = picked[i]; picked[i] != (End{}) {
			continue
		}
		switch end, rows, err := f.read(ctx, ref, segment.Pos{}, ref.LastPos()); {
		case isDamage(err):
		case err != nil:
			return nil, err
		case end != End{}:
			ends[ref.Stream] = End{Last: ref.LastPos(), Next: end.Next + rows}
		}
	}
	return ends, nil
}

func isDamage(err error) bool {
	return objread.IsLost(err) || errors.Is(err, catalog.ErrCorrupt)
}
