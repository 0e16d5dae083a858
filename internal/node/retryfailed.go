package node

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/retries"
)

// RetryFailedCompactions ends the backoff of failed compactions, for the given duties or, if there are
// none, for all. A single run would otherwise skip them and report success. Deletes keep their schedule,
// because their due times also enforce the graces.
func (n *Node) RetryFailedCompactions(ctx context.Context, duties []string) error {
	compactions := []catalog.Duty{catalog.DutySettle, catalog.DutyPackMerge, catalog.DutyTailFill, catalog.DutyGC}
	if len(duties) > 0 {
		compactions = slices.DeleteFunc(compactions, func(d catalog.Duty) bool { return !slices.Contains(duties, string(d)) })
	}
	return retries.EndBackoffs(ctx, n.Catalog, compactions, func(catalog.Marker) bool { return true })
}
