package statetable

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/strandline/strandline/catalog"
)

// ConfirmKey starts the keys that Confirm deletes. No such record is ever stored.
const ConfirmKey = Session + "-confirm"

// Confirm returns once everything that the caller has read is as durable as an acknowledged commit.
// Call it before acknowledging a request, or taking an irreversible step, on the basis of a read.
//
// PostgreSQL shows a commit that its standby lacks if the wait for the standby was interrupted. The
// standby receives commits in order, so one acknowledged write confirms all that were visible before.
//
// A write on a promoted standby proves nothing about an earlier read. So either bind ctx to the
// read's session with catalog.Within, which makes a failover catalog.ErrSessionEnded, or check
// afterwards that the catalog still has what was read.
func Confirm(ctx context.Context, state catalog.StateStore) error {
	// Deleting a missing key is a write that leaves nothing behind. With a key of its own, no caller waits for another.
	_, err := state.UpdateState(ctx, catalog.StateChange{Key: ConfirmKey + "@" + rand.Text(), Expect: catalog.AnyVersion, Delete: true})
	if err == nil {
		return nil
	}
	return fmt.Errorf("confirm that the catalog's latest changes are durable: %w", err)
}
