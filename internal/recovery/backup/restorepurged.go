package backup

import (
	"context"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// returnedDeletes is what a snapshot may have put back of the rows and names that were deleted after it.
type returnedDeletes struct {
	// work covers every stream with deleted rows, because a complete receipt does not know its streams.
	work erasure.Work
	// purged are the streams whose names must be removed again.
	purged []catalog.Stream
}

func findReturnedDeletes(ctx context.Context, cat catalog.Catalog, since time.Time) (*returnedDeletes, error) {
	purges, err := forgotten.LoadPurges(ctx, cat)
	if err != nil {
		return nil, err
	}
	horizon, err := forgotten.Load(ctx, cat)
	if err != nil {
		return nil, err
	}
	chains, err := cat.Chains(ctx)
	if err != nil {
		return nil, err
	}
	var d returnedDeletes
	err = streamops.EachStream(ctx, cat, "", "", func(s *catalog.Stream) (bool, error) {
		purgedBefore := purges.Before(s.Name)
		target := erasure.Target{Stream: erasure.TagOf(s.Name), Before: s.LiveFrom}
		if s.LiveFrom.Less(purgedBefore) { // if such rows are live again, the receipts report that
			target.Before = purgedBefore
		}
		if target.Before == (segment.Pos{}) || strings.HasPrefix(s.Name, "~") {
			return true, nil
		}
		d.work.Add(s, target, segment.Pos{}, chains)
		// The rebuild deletes a forgotten stream up to the horizon, which can lie after its purge.
		mayBeForgotten := !horizon.End(s.Name).Less(s.LiveFrom)
		mayBePurged := purgedBefore != segment.Pos{} || int64(purges.Dropped(s.Name)) > since.UnixNano()
		coveredByPurge := target.Before == purgedBefore || mayBeForgotten && mayBePurged
		if s.Deleted && coveredByPurge {
			d.purged = append(d.purged, *s)
		}
		return true, nil
	})
	return &d, err
}
