package reap_test

import (
	"context"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/tiertest"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/orphan"
	"github.com/strandline/strandline/reap"
	"github.com/strandline/strandline/segment"
)

// deletesAfterListing deletes a key after each listing, as a concurrent rewrite can.
type deletesAfterListing struct {
	objstore.Driver
	key string
}

func (d deletesAfterListing) List(ctx context.Context, prefix, startAfter, token string, limit int) (objstore.Page, error) {
	page, err := d.Driver.List(ctx, prefix, startAfter, token, limit)
	if err != nil {
		return page, err
	}
	_, err = d.Delete(ctx, []string{d.key})
	return page, err
}

func TestFoldListsAgainIfARecordDisappears(t *testing.T) {
	x := tiertest.New(t, func(d objstore.Driver) objstore.Driver {
		return deletesAfterListing{d, segment.TrimKey(segment.Chain{Epoch: 1}, 1)}
	})
	record(t, x, 1, "s", 1, false)
	record(t, x, 2, "s", 2, false)
	report, err := reap.NewTrimmer(x.Catalog, x.Classes, orphan.NewDeleter(x.Classes), 0).Fold(t.Context(), x.Chain)
	if err != nil || report.Records != 1 {
		t.Errorf("got %+v, %v; want the one remaining record", report, err)
	}
}

// staleNumber answers the first read of a chain, and then lets another auditor use its next record number.
type staleNumber struct {
	catalog.Catalog
	used uint64
}

func (c *staleNumber) Chain(ctx context.Context, chain segment.Chain) (catalog.ChainRow, error) {
	row, err := c.Catalog.Chain(ctx, chain)
	if err != nil || c.used != 0 {
		return row, err
	}
	c.used = row.TrimJournal
	return row, c.AdvanceJournal(ctx, chain, c.used)
}

// A walk stalls while a record with its number is written and deleted. That delete is then repeated.
func TestWalkDoesNotRelyOnTheKeyOfADeletedRecord(t *testing.T) {
	x := settled(t, "s")
	_, err := x.DB.DeleteStream(t.Context(), "s")
	x.Must(err)
	cat := &staleNumber{Catalog: x.DB}
	for _, result := range reap.NewWalker(cat, x.Classes).RunOnce(t.Context(), x.Markers(catalog.DutyTeardown)) {
		x.Must(result.Err)
	}
	_, err = x.Store.Delete(t.Context(), []string{segment.TrimKey(x.Chain, cat.used)})
	x.Must(err)
	if left := trims(x); len(left) != 1 || !left[0].Streams[0].Deleted {
		t.Errorf("the trim records are %+v, want one with the deletion", left)
	}
}
