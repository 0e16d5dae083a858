package formatlevel

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/dbsession"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// Owner is a chain's new owner, which has published every row that it inherited.
type Owner struct {
	Chain segment.Chain
	Term  segment.Term
}

// ApplyForcedDeletes completes the forced deletes that releases 0.4.0 to 0.6.0 have left pending.
// Level 0.7.0 excludes those releases, so no new one appears.
//
// Such a delete covers rows that may still be on a writer's disk, and its record must stay while they
// can be published. So only those of the owner's chain are applied or, if owner is nil, those of closed
// chains. After an error or a crash, the next call repeats the work.
func ApplyForcedDeletes(ctx context.Context, cat catalog.Catalog, w *witness.Witness, owner *Owner) error {
	// A conflict means that another process, possibly a writer of release 0.7.0, works on the same record.
	err := statetable.Retry(ctx, func() error {
		all, err := stranded.ListForced(ctx, cat)
		if err != nil {
			return err
		}
		for i := range all {
			if err := applyIfFinal(ctx, cat, w, &all[i], owner); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("apply the pending forced deletes of an older release: %w", err)
	}
	return nil
}

func applyIfFinal(ctx context.Context, cat catalog.Catalog, w *witness.Witness, f *stranded.Forced, owner *Owner) error {
	if f.State != stranded.Committed { // its command did not finish, and has deleted nothing
		return journal.Batch(ctx, func(ctx context.Context) error { return f.Remove(ctx, cat) })
	}
	if owner != nil {
		if f.Chain() != owner.Chain || f.Term > owner.Term {
			return nil
		}
		return apply(ctx, cat, w, f, owner.Term)
	}
	row, err := cat.Chain(ctx, f.Chain())
	if errors.Is(err, catalog.ErrNotFound) {
		return nil // it has no rows to trim, and salvage still reads the record
	}
	if err != nil {
		return err
	}
	if !row.Closed {
		return nil
	}
	return apply(ctx, cat, w, f, ^segment.Term(0))
}

// apply trims the rows of the terms before current, and removes the record.
func apply(ctx context.Context, cat catalog.Catalog, w *witness.Witness, f *stranded.Forced, current segment.Term) error {
	if err := w.Check(ctx); err != nil {
		return err
	}
	removed := false
	return dbsession.Run(ctx, cat, func(ctx context.Context) error {
		if removed {
			return nil
		}
		err := journal.Batch(ctx, func(ctx context.Context) error { return trimAndRecord(ctx, cat, f, current) })
		if err != nil {
			return err
		}
		// If the record came back without its cut, the next cut would cover newer rows.
		if err := w.Advance(ctx); err != nil {
			return err
		}
		err = journal.Batch(ctx, func(ctx context.Context) error { return f.Remove(ctx, cat) })
		removed = err == nil
		return err
	})
}

func trimAndRecord(ctx context.Context, cat catalog.Catalog, f *stranded.Forced, current segment.Term) error {
	if err := f.Store(ctx, cat); err != nil { // journals the cut
		return err
	}
	// An owner between the delete and the current one may be of release 0.3.0, and have salvaged deleted rows.
	if err := trim(ctx, cat, f, max(f.Term, current-1)); err != nil {
		return err
	}
	if f.Term == current {
		return nil // the term continues, and the record would also cover its later rows
	}
	return f.RecordForSalvage(ctx, cat)
}
