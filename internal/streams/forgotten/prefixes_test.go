package forgotten_test

import (
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

func TestHorizonTellsPrefixesAndPurgesApart(t *testing.T) {
	ctx, cat := t.Context(), memory.New(memory.Options{})
	const summaryOf06 = `[{"chain":{"epoch":1,"shard":0},"shards":1,"low":3,"last":3}]`
	_, err := cat.UpdateState(ctx, catalog.StateChange{Key: forgotten.Prefix + "all", Value: []byte(summaryOf06)})
	noError(t, err)
	forget := func(name string, last segment.Seq, why forgotten.Reason) {
		_, err := forgotten.Forget(ctx, cat, []catalog.Stream{{ID: 1, Name: name, Last: segment.Pos{Epoch: 1, Seq: last}}}, why)
		noError(t, err)
	}
	forget("team-a/jobs/1", 10, forgotten.Finished)
	forget("team-a/logs/1", 20, forgotten.Finished)
	forget("team-b/jobs/1", 30, forgotten.Finished)
	forget("team-a/jobs/2", 40, forgotten.Purged)
	h, err := forgotten.Load(ctx, cat)
	noError(t, err)
	for prefix, want := range map[string]segment.Seq{"": 30, "te": 30, "team-a/": 20, "team-a/jobs/": 10, "team-a/jobs/1": 10, "team-c/": 3, "x": 3} {
		if got := h.UnpurgedLasts(prefix)[segment.Chain{Epoch: 1}]; got != want {
			t.Errorf("streams with the prefix %q end at %d, want %d", prefix, got, want)
		}
	}
}
