package sitetest

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/recovery/journal"
)

// CreatedBy03 removes the format level, which release 0.3.0 did not store, from the catalog and the journal.
func (x *Site) CreatedBy03() {
	x.T.Helper()
	keys := []string{statetable.RebuildAfter03, statetable.RebuildAfter04, statetable.RebuildAfter05, statetable.RebuildAfter06, statetable.RebuildAfter07}
	var changes []catalog.StateChange
	for _, key := range keys {
		changes = append(changes, catalog.StateChange{Key: key, Delete: true, Expect: catalog.AnyVersion})
	}
	state := x.Node(nil).Catalog
	x.Must(journal.Batch(x.T.Context(), func(ctx context.Context) error { return ErrOf(state.UpdateState(ctx, changes...)) }))
}
