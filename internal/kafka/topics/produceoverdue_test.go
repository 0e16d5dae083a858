package topics

import (
	"context"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

func TestRetriesWithoutIdempotenceAreNotStoredDuringAnOutage(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 1)
		produce := func(retries bool) (int64, error) {
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			pending, err := w.Produce(ctx, Produce{Topic: "orders", Batch: topic.Batch{AckAll: true, Retries: retries, Records: []topic.Record{{}}}})
			if err != nil {
				return -1, err
			}
			return pending.Wait(ctx)
		}
		sitetest.Must(produce(true))(t)
		x.PutsFail.Store(true)
		x.Want(sitetest.ErrOf(produce(true)), topic.ErrUncertain)
		for range 3 {
			if _, err := produce(true); err == nil {
				t.Fatal("a batch was acknowledged")
			}
		}
		x.Want(sitetest.ErrOf(produce(false)), topic.ErrUncertain) // nobody would send it again
		x.PutsFail.Store(false)
		time.Sleep(time.Minute)
		if offset, err := produce(true); offset != 3 {
			t.Errorf("after the outage: offset %d, %v", offset, err)
		}
	})
}
