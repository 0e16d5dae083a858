package check

import (
	"context"
	"fmt"
	"time"

	"github.com/strandline/strandline/internal/kafka/stored/records"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
)

// transactionExplainer amends the explanation of a live row with the outcome of its Kafka transaction.
type transactionExplainer struct {
	outcomes *txn.View
}

// transactionsOf returns nil if a stream cannot have rows of Kafka transactions.
func (x *Explainer) transactionsOf(ctx context.Context, stream string) (*transactionExplainer, error) {
	if topic.PrefixOf(stream) == "" {
		return nil, nil
	}
	if prefix, err := topic.LoadPrefix(ctx, x.Catalog); !prefix.Has(stream) {
		return nil, err
	}
	view, err := txn.NewOutcomes(x.Catalog).Refresh(ctx)
	if err != nil {
		return nil, fmt.Errorf("look up the Kafka transactions of stream %q: %w", stream, err)
	}
	if !view.Used() {
		return nil, nil
	}
	return &transactionExplainer{outcomes: view}, nil
}

// amend takes the row's attributes. A nil explainer changes nothing.
func (t *transactionExplainer) amend(e *Explanation, attributes []byte) {
	n := txn.Number(records.TransactionIn(attributes))
	if n == 0 || t == nil || e.Situation != IsLive {
		return
	}
	switch outcome := t.outcomes.Of(n); outcome {
	case txn.Committed:
		e.why("its Kafka transaction %d has committed", n)
	case txn.Open:
		e.is(IsUncommitted, "its Kafka transaction %d is open, so readers of committed records stop before it", n)
		if r, ok := t.outcomes.Lanes[n.Lane()].Find(n); ok {
			e.why("the transactional ID is %q, and it times out at %s", r.ID, r.Deadline.Format(time.RFC3339))
		}
		e.next("wait for the transaction to end, or see strandline transactions list")
	case txn.Aborted, txn.Void:
		e.is(IsAborted, "its Kafka transaction %d was aborted, so only read_uncommitted consumers see it", n)
		if outcome == txn.Void {
			e.why("a database restart, failover or rebuild interrupted the transaction, so the row is not cleaned")
		}
	}
}

// rowTopic looks up a deleted row's topic, because the catalog stores a topic's deletion as a trim of each partition.
func (x *Explainer) rowTopic(ctx context.Context, f *RowFacts, _ *RowQuestion) error {
	if !f.pos().Less(f.Own) || topic.PrefixOf(f.Stream) == "" {
		return nil
	}
	prefix, err := topic.LoadPrefix(ctx, x.Catalog)
	if err != nil {
		return err
	}
	name, _, isPartition := prefix.Parse(f.Stream)
	if !isPartition {
		return nil
	}
	exists, err := topic.Exists(ctx, x.Catalog, name)
	f.topic = topicFact{name, exists}
	return err
}
