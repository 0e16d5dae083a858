package forgotten

import (
	"context"
	"errors"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
)

const (
	batchSize = 2000
	// UnerasedKey exists while the bucket's records may name a forgotten stream.
	UnerasedKey = statetable.Journal + "unerased"
)

// ErrOlderProcess means that a catalog.ForgetBatch would exclude a release of which a process is running.
var ErrOlderProcess = errors.New("an older process uses the catalog")

// MarkUnerased is the change that creates UnerasedKey.
func MarkUnerased() catalog.StateChange {
	return catalog.StateChange{Key: UnerasedKey, Expect: catalog.AnyVersion}
}

// Reason is why streams are forgotten.
type Reason int

const (
	// Finished streams have only rows that expired or were deleted.
	Finished Reason = iota
	// Purged streams leave no trace of their prefixes.
	Purged
)

// Forget raises the horizon and removes streams. The caller has verified that the bucket holds
// none of their rows.
func Forget(ctx context.Context, c catalog.Catalog, streams []catalog.Stream, why Reason) (removed int, _ error) {
	if len(streams) == 0 {
		return 0, nil
	}
	epochs, err := c.Topologies(ctx)
	if err == nil {
		err = raise(ctx, c, epochs, streams, why)
	}
	if err != nil {
		return 0, err
	}
	// A crash here leaves a horizon that is higher than necessary.
	for batch := range slices.Chunk(streams, batchSize) {
		n, err := c.ForgetStreams(ctx, catalog.ForgetBatch{Streams: batch})
		if removed += n; err != nil {
			return removed, err
		}
	}
	_, err = c.UpdateState(ctx, MarkUnerased()) // another auditor may have cleared it meanwhile
	return removed, err
}
