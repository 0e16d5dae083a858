package topics

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/broker"
)

func TestWaitingFetchesOfAllShardsShareOneCheck(t *testing.T) {
	const shards, consumers, each = 4, 8, 3
	inTopicSite(t, shards, func(t *testing.T, x *topicSite) {
		w, all := x.start(), fetchOfAll(consumers*each)
		w.create("orders", consumers*each)
		time.Sleep(2 * topicsPoll)
		w.upload(consumers*each, 1)
		w.poll(&all)
		w.upload(consumers*each, 1)
		time.Sleep(2 * broker.ReadLeaseTime)

		x.Must(w.liveChecks.turn.Acquire(t.Context(), 1)) // a slow query of another fetch
		var fetching sync.WaitGroup
		for i := range consumers {
			req := all
			req.Partitions = all.Partitions[i*each:][:each]
			fetching.Go(func() {
				for _, got := range fetchAll(x.Counted(), w.Session, req) {
					if got.Count != 1 {
						t.Errorf("consumer %d got %+v, want one record", i, got)
					}
				}
			})
		}
		synctest.Wait()
		w.liveChecks.turn.Release(1)
		fetching.Wait()
		if got := x.Queries.Load(); got != 2 {
			t.Errorf("got %d queries, want 2", got)
		}
	})
}
