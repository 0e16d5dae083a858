package reap_test

import (
	"context"
	"testing"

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
