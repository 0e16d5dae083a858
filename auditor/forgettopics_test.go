package auditor_test

import (
	"slices"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/state/topic"
	"github.com/strandline/strandline/objstore/memstore"
)

func TestPartitionIsForgottenOnlyAfterItsTopic(t *testing.T) {
	t.Parallel()
	const partition = "topics/t/0"
	e := &erasure{Tier: audittest.New(t, memstore.Options{})}
	state := catalog.StateOf(e.DB)
	_, err := topic.RecordPrefix(e.Ctx(), e.DB, "")
	e.Must(err)
	e.Slot(audittest.Write{Stream: partition, Rows: 2, Size: 10}, audittest.Write{Stream: "kept", Rows: 2, Size: 256})
	deleted, err := e.DB.DeleteStream(e.Ctx(), partition)
	e.Must(err)
	e.Must(topic.SaveEnd(e.Ctx(), state, partition, topic.End{Last: deleted.Last, Next: 2}))
	for _, exists := range []bool{true, false} {
		_, err = state.UpdateState(e.Ctx(), catalog.StateChange{Key: topic.TopicKeys + "t", Value: []byte("{}"), Expect: catalog.AnyVersion, Delete: !exists})
		e.Must(err)
		e.audit(forgetSoon)
		e.audit(forgetSoon)
		end, _, err := topic.LoadEnd(e.Ctx(), state, partition)
		e.Must(err)
		if slices.Contains(e.streams(), partition) != exists || (end.Next == 2) != exists {
			t.Fatalf("the topic exists: %v; streams %v, saved end %+v", exists, e.streams(), end)
		}
	}
}
