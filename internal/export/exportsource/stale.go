package exportsource

import (
	"cmp"
	"context"
	"slices"
)

// StaleCause is why exported rows no longer match the deployment.
type StaleCause string

// The causes appear in the command's JSON output.
const (
	TopicDeleted       StaleCause = "topic-deleted"
	TopicRecreated     StaleCause = "topic-recreated"
	TransactionsUndone StaleCause = "transactions-undone"
	TombstonesMissed   StaleCause = "tombstones-missed"
	Undeleted          StaleCause = "undeleted"
	Restored           StaleCause = "restored"
	Purged             StaleCause = "purged"
	Erased             StaleCause = "erased"
)

// Stale describes rows that were exported, and that the deployment no longer has.
type Stale struct {
	Cause     StaleCause `json:"cause"`
	Certainty Certainty  `json:"certainty"`
	Message   string     `json:"message"`
	// Streams, if set, limits the finding to the exported rows of these streams. There may be none.
	Streams []string `json:"-"`
	// Inherited means that this part continues one of the Streams, whose earlier rows another part may have exported.
	Inherited bool `json:"-"`
}

// reportChanges reports both stale rows and losses before it fails, because the user accepts them together.
// Otherwise it moves the cursor past them.
func (r *run) reportChanges(ctx context.Context) error {
	if err := r.findForgotten(ctx); err != nil {
		return err
	}
	missed, err := r.checkTombstones(ctx)
	if err != nil {
		return err
	}
	undeleted, err := r.checkUndeletes(ctx)
	if err != nil {
		return err
	}
	removed, err := r.reportRemovals(ctx)
	if err != nil {
		return err
	}
	stale := slices.Concat(r.restored, r.checkTopic(), missed, r.checkTransactions(), undeleted, removed)
	var refusal error
	if len(stale) > 0 {
		refusal = r.handler.Stale(stale)
		r.refused = refusal != nil
	}
	if err := cmp.Or(refusal, r.reportLosses(ctx)); err != nil {
		return err
	}
	r.recordListing()
	return nil
}
