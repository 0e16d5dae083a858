package sqlite

import (
	"context"
	"fmt"
)

const (
	// minCheckpointPages is the log of a small catalog: 4 MiB.
	minCheckpointPages = 1024
	// resizeEvery commits, the log's limit is compared with the catalog's size.
	resizeEvery = 16
	// emptyCacheEvery commits, the writer's page cache is emptied. Many small commits would otherwise
	// fill it with pages that are never read again.
	emptyCacheEvery = 2048
)

// sizeLog keeps the log no longer than the catalog. A commit that overwrites the log syncs no
// metadata, and is much faster than one that extends it.
func (w *committer) sizeLog(ctx context.Context) error {
	var pages int64
	if _, err := (&tx{ctx: ctx, c: w.c}).one("PRAGMA page_count", nil, &pages); err != nil {
		return mapError("page count", err)
	}
	return w.c.pragma(ctx, fmt.Sprint("wal_autocheckpoint = ", min(max(pages, minCheckpointPages), checkpointPages)))
}
