package stranded

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

// UnseenUntil returns the latest time at which a stream of an open chain may have had an acknowledged
// append that neither the log nor the chain's owner has. It is zero if there can be no such append.
func UnseenUntil(ctx context.Context, cat catalog.Catalog, row *catalog.ChainRow, now time.Time) (time.Time, error) {
	// Marks are read before the failovers that replace them.
	marks, err := holders(ctx, cat, statetable.Local+row.Chain.String())
	if err != nil {
		return time.Time{}, err
	}
	if slices.ContainsFunc(marks, func(h Holder) bool { return h.Writer != row.Owner }) {
		return now, nil
	}
	failovers, err := List(ctx, cat)
	if err != nil {
		return time.Time{}, err
	}
	// A rebuild loses the marks, and can lose mirrored rows.
	rebuild, err := cat.GetState(ctx, statetable.Generation)
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return time.Time{}, err
	}
	until := rebuild.Updated
	for _, f := range failovers {
		mayShareStreams := f.Epoch != row.Epoch || f.Shard == row.Shard
		if mayShareStreams && f.Time.After(until) {
			until = f.Time
		}
	}
	return until, nil
}
