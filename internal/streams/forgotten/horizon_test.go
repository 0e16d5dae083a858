package forgotten_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/recovery/stranded"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// namesIn returns two names of the horizon's first group that belong to one of two shards.
func namesIn(shard segment.Shard) (names []string) {
	for i := 0; len(names) < 2; i++ {
		name := fmt.Sprint("jobs/", i)
		if strings.HasPrefix(stranded.Hash(name), "00") && segment.ShardOf(name, 2) == shard {
			names = append(names, name)
		}
	}
	return names
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestForgettingInAnotherShardHidesNoStrandedRows(t *testing.T) {
	live, neighbour, other := namesIn(0)[0], namesIn(0)[1], namesIn(1)[0]
	for name, c := range map[string]struct {
		shards []uint32        // by epoch
		record stranded.Record // of other, before it is forgotten
	}{
		"after a reshard":      {[]uint32{2, 1}, stranded.Record{Deletion: stranded.Deletion{Epoch: 2, Term: 1}}},
		"name forgotten twice": {[]uint32{2}, stranded.Record{End: segment.Pos{Epoch: 1, Seq: 40}}},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cat := t.Context(), memory.New(memory.Options{})
			var epoch segment.Epoch
			for _, shards := range c.shards {
				epoch++
				_, err := cat.EnsureTopology(ctx, catalog.Topology{
					Epoch: epoch, Shards: shards, Class: segment.ClassStandard, Buckets: []string{"b"}, State: catalog.TopologyOpen,
				})
				noError(t, err)
			}
			c.record.Hash = stranded.Hash(other)
			_, err := cat.UpdateState(ctx, stranded.Holder{Epoch: 1, Shard: 0, Term: 1}.Mark(), c.record.Put())
			noError(t, err)

			last := segment.Pos{Epoch: epoch, Seq: 50}
			_, err = forgotten.Forget(ctx, cat, []catalog.Stream{{ID: 1, Name: neighbour, Last: last}, {ID: 2, Name: other, Last: last}}, forgotten.Finished)
			noError(t, err)

			horizon, err := forgotten.Of(ctx, cat, live)
			noError(t, err)
			if d, end := horizon.Unnamed(live); d != (stranded.Deletion{}) || end != (segment.Pos{}) {
				t.Errorf("%s was never deleted, but the horizon has deletion %+v and end %s for it", live, d, end)
			}
			deleted, err := stranded.DeletionOf(ctx, cat, other)
			noError(t, err)
			if deleted.End != last.Next() {
				t.Errorf("the record of %s ends at %s, want %s", other, deleted.End, last.Next())
			}
		})
	}
}
