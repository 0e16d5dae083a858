package groups

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/internal/kafka/topics"
)

func TestCommitKeepsOffsetsWhileADeletionCanBeUndone(t *testing.T) {
	t.Parallel()
	pending := []txn.Pending{{Number: 1, Group: []byte("g"), Topics: map[string]topic.Commits{
		"t": {TopicID: "first", Partitions: map[int32]CommittedOffset{0: {Offset: 7, Order: 1}}},
	}}}
	for name, c := range map[string]struct {
		topic  topics.Definition
		stores bool
	}{
		"live":           {topics.Definition{ID: "first", Partitions: 2}, true},
		"only marked":    {topics.Definition{ID: "first", Partitions: 2, Deleting: true, Pending: []int32{0, 1}}, true},
		"partly deleted": {topics.Definition{ID: "first", Partitions: 2, Deleting: true, Pending: []int32{0}}, false},
		"emptied":        {topics.Definition{ID: "first", Partitions: 2, Deleting: true}, false},
		"created again":  {topics.Definition{ID: "second", Partitions: 2}, false},
	} {
		state := memory.New(memory.Options{})
		record := catalog.StateChange{Key: topic.TopicKeys + "t", Value: sitetest.Must(json.Marshal(c.topic))(t)}
		sitetest.Must(state.UpdateState(t.Context(), record))(t)
		changes := sitetest.Must(ApplyPending(t.Context(), state, pending))(t)
		stores := slices.ContainsFunc(changes, func(change catalog.StateChange) bool { return change.Key == topic.CommitKey("g", "t") })
		if stores != c.stores {
			t.Errorf("%s: the commit stores its offsets: %t, want %t", name, stores, c.stores)
		}
	}
}
