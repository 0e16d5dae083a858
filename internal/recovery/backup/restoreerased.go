package backup

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/streams/erasesearch"
	"github.com/strandline/strandline/internal/streams/erasure"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// receiptClockSlack covers the difference between the clocks of the catalog and of the backup.
const receiptClockSlack = time.Minute

// eraseAgain completes the erasures and purges that the rebuild has kept (I17). Their rows are hidden already,
// but the snapshot may have put their bytes back into the bucket. It can be repeated.
func (r *restore) eraseAgain(ctx context.Context) error {
	hasErasures := false
	err := r.target.WithCatalog(ctx, func(cat catalog.Catalog) error {
		if cat == nil {
			return errCatalogGone
		}
		page, err := cat.ListState(ctx, statetable.Erasure, "", 1)
		hasErasures = len(page.Records) > 0
		return err
	})
	if err != nil {
		return err
	}
	if !hasErasures {
		return nil
	}
	withCatalog := r.target.WithWritableCatalog
	if withCatalog == nil {
		withCatalog = r.target.WithCatalog
	}
	err = withCatalog(ctx, func(cat catalog.Catalog) error {
		if cat == nil {
			return errCatalogGone
		}
		return r.reopenErasures(ctx, journal.New(cat, r.target.Classes).Catalog())
	})
	if err != nil {
		return fmt.Errorf("apply the erasures and purges again: %w; run the same command again before you start the deployment", err)
	}
	return nil
}

func (r *restore) reopenErasures(ctx context.Context, cat catalog.Catalog) error {
	if _, err := erasesearch.EraseAgain(ctx, cat, r.target.Classes); err != nil {
		return err
	}
	head, err := erasure.LoadHead(ctx, cat)
	if err != nil {
		return err
	}
	since, reopened := r.record.Snapshot.Began.Add(-receiptClockSlack), 0
	deleted, err := findReturnedDeletes(ctx, cat, since)
	if err != nil {
		return err
	}
	err = journal.Batch(ctx, func(ctx context.Context) (err error) {
		if err := streamops.New(cat, r.target.Classes, nil).SchedulePurges(ctx, deleted.purged); err != nil {
			return err
		}
		reopened, err = erasure.Reopen(ctx, cat, since, head.Serial, &deleted.work)
		return err
	})
	if err != nil {
		return err
	}
	if reopened > 0 {
		r.result.Notes = append(r.result.Notes, fmt.Sprintf("Erased and purged rows stay hidden, but the snapshot may have their bytes. Until an auditor has removed those, "+
			"strandline receipts ls shows %s as pending again.", printable.Count(reopened, "receipt")))
	}
	if head.Dropped.After(since) {
		r.result.DeletedMayReturn = true
		r.result.Notes = append(r.result.Notes, fmt.Sprintf("The catalog no longer has the positions of all rows that were erased until %s, so those may have returned. "+
			"Repeat these erasures; see strandline receipts ls.", head.Dropped.UTC().Format(time.RFC3339)))
	}
	return nil
}
