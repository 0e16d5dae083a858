package check

import (
	"context"

	"github.com/strandline/strandline/internal/state/statetable"
	"github.com/strandline/strandline/internal/state/topic"
)

// topicFact is the Kafka topic of a deleted row. Its name is empty unless the stream is a partition.
type topicFact struct {
	name   string
	exists bool
}

// rowTopic looks up a deleted row's topic, because the catalog stores a topic's deletion as a trim of each partition.
func (x *Explainer) rowTopic(ctx context.Context, f *RowFacts, _ *RowQuestion) error {
	if !f.pos().Less(f.Own) || topic.PrefixOf(f.Stream) == "" {
		return nil
	}
	state := statetable.Of(x.Catalog)
	prefix, err := topic.LoadPrefix(ctx, state)
	if err != nil {
		return err
	}
	name, _, isPartition := prefix.Parse(f.Stream)
	if !isPartition {
		return nil
	}
	exists, err := topic.Exists(ctx, state, name)
	f.topic = topicFact{name, exists}
	return err
}

// partitionRowIs names what can have deleted a record.
func (f *RowFacts) partitionRowIs(e *Explanation) {
	emptied := f.Tip.Less(f.Own)
	if emptied && !f.topic.exists {
		e.is(IsDeleted, "its topic %q was deleted; readers skip it", f.topic.name)
		return
	}
	e.is(IsTrimmed, "deleted from its partition (live from %s); readers skip it", f.Own)
	e.why("the cause is retention, DeleteRecords, strandline trim, or the deletion of an earlier topic named %q; see strandline events", f.topic.name)
}
