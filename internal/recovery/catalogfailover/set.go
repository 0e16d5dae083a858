package catalogfailover

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/lostcommits"
)

// EventKind is the kind of the event that records a changed declaration.
const EventKind = "catalog-failover"

// Set stores the declaration in a journaled catalog. After an error it can be called again.
// It does not call lostcommits.Dismiss, because deployment tools repeat it unattended.
func Set(ctx context.Context, cat catalog.Catalog, to lostcommits.Failover) error {
	if !to.Valid() {
		return fmt.Errorf("%w: unknown declaration %q; use %s or %s", catalog.ErrInvalid, to, lostcommits.Lossless, lostcommits.Lossy)
	}
	before, err := lostcommits.ReadFailover(ctx, cat)
	if err != nil {
		return err
	}
	rule, err := lostcommits.Read(ctx, cat)
	if err != nil {
		return err
	}
	// An unchanged record is written too, because its journal entry may have failed the last time.
	return journal.Batch(ctx, func(ctx context.Context) error {
		_, err := cat.UpdateState(catalog.Within(ctx, rule.Server.Session), rule.Declare(to))
		if err != nil || to == before {
			return err
		}
		return cat.Audit(ctx, EventKind, string(to), fmt.Sprint("the declaration was ", before))
	})
}
