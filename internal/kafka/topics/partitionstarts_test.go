package topics

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/localtier"
)

func TestMembersFindTheirStartsTogether(t *testing.T) {
	const partitions, members = 60, 6
	// Small chunks are read, with a footer and a range for each member. Large ones are counted.
	for rowBytes, mostGets := range map[int]int64{10: 2 * members, 9 << 10: 0} {
		inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
			w := x.startIdle()
			w.create("orders", partitions)
			var lookups []*OffsetLookup
			for i := range int32(partitions) {
				w.Write(ordersStream(i), localtier.AckLocal, 1, rowBytes)
				lookups = append(lookups, &OffsetLookup{Partition: Partition{"orders", i}, Timestamp: Earliest})
			}
			x.Must(w.Log.Flush(t.Context()))
			w.Stop()
			x.Audit()
			w = x.startIdle()
			x.GetDelay.Store(int64(30 * time.Millisecond))
			var group sync.WaitGroup
			for own := range slices.Chunk(lookups, partitions/members) {
				group.Go(func() { w.ListOffsets(x.Counted(), own) })
			}
			group.Wait()
			for _, l := range lookups {
				if l.Offset != 0 || l.Err != nil {
					t.Errorf("rows of %d bytes: %+v", rowBytes, l)
				}
			}
			if gets := x.Gets.Load(); gets > mostGets {
				t.Errorf("rows of %d bytes: %d GETs, want at most %d", rowBytes, gets, mostGets)
			}
		})
	}
}
