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
)

// Stale describes rows that were exported, and that the deployment no longer has.
type Stale struct {
	Cause     StaleCause `json:"cause"`
	Certainty Certainty  `json:"certainty"`
	Message   string     `json:"message"`
}

// reportChanges reports both stale rows and losses before it fails, because the user accepts them together.
func (r *run) reportChanges(ctx context.Context) error {
	missed, err := r.checkTombstones(ctx)
	if err != nil {
		return err
	}
	stale := slices.Concat(r.checkTopic(), missed, r.checkTransactions())
	var refusal error
	if len(stale) > 0 {
		refusal = r.handler.Stale(stale)
	}
	return cmp.Or(refusal, r.reportLosses(ctx))
}
