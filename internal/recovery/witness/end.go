package witness

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/base/latency"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// End is where a chain's slots end in the bucket.
type End struct {
	// Next is a position that had no slot during the search. It is the end only if the chain's row, read
	// afterwards, does not show it as condemned: its slot could have been registered and deleted meanwhile.
	Next segment.ID
	// Last is the footer of the slot before it. It is nil if the search found no slot, or a corrupt one.
	Last *segment.Footer
}

// FindEnd searches the chain's first bucket from a position on. It costs one GET if that has no slot, and
// two if it has the last one. No response is cached. After an error, End has the slots that were found until then.
func (m *Monitor) FindEnd(ctx context.Context, c segment.Chain, from segment.ID) (End, error) {
	store, err := m.firstBucket(ctx, c)
	if err != nil {
		return End{Next: from}, err
	}
	return SearchEnd(from, func(id segment.ID) (footer *segment.Footer, exists bool, _ error) {
		err := latency.Within(ctx, m.delays().ForBucket(probePatience), func(ctx context.Context) error {
			tail, err := objread.Footer(ctx, store, slotAt(c, id))
			footer = tail.Footer
			return err
		})
		switch {
		case err == nil:
			return footer, true, nil
		case errors.Is(err, objstore.ErrNotFound):
			return nil, false, nil
		case objread.IsLost(err): // later slots may follow a corrupt one
			return nil, true, nil
		case ctx.Err() != nil:
			return nil, false, context.Cause(ctx)
		case errors.Is(err, context.DeadlineExceeded):
			err = fmt.Errorf("%w: %s did not respond in time", objstore.ErrUnavailable, store.Name())
		}
		return nil, false, fmt.Errorf("check the bucket for the newest rows of shard %d: %w", c.Shard, err)
	})
}

// firstBucket queries the catalog once per epoch, whose class never changes.
func (m *Monitor) firstBucket(ctx context.Context, c segment.Chain) (*objstore.Store, error) {
	if known := m.epochs.Load(); known != nil {
		if set, err := m.storesOf(*known, c); err == nil {
			return set.First(), nil
		}
	}
	epochs, err := m.cat.Topologies(ctx)
	if err != nil {
		return nil, err
	}
	m.epochs.Store(&epochs)
	set, err := m.storesOf(epochs, c)
	if err != nil {
		return nil, err
	}
	return set.First(), nil
}

// SearchEnd finds the end of a run of consecutive slots. It takes growing steps until one is missing, and then bisects.
func SearchEnd(from segment.ID, read func(segment.ID) (_ *segment.Footer, exists bool, _ error)) (End, error) {
	end := End{Next: from}
	missing, bounded := segment.ID(0), false
	for !bounded || end.Next < missing {
		id := end.Next + (end.Next-from)/2
		if bounded {
			id = end.Next + (missing-end.Next)/2
		}
		footer, exists, err := read(id)
		if err != nil {
			return end, err
		}
		if exists {
			end = End{Next: id + 1, Last: footer}
		} else {
			missing, bounded = id, true
		}
	}
	return end, nil
}
