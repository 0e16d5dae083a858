package topics

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
)

func TestProduceContinuesAfterReshard(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		w := x.start()
		w.create("orders", 1)
		produce := func() (int64, error) {
			pending, err := w.Produce(ctx, Produce{Topic: "orders", Batch: topic.Batch{AckAll: true, Records: []topic.Record{{Value: []byte("v")}}}})
			if err != nil {
				return -1, err
			}
			return pending.Wait(ctx)
		}
		sitetest.Must(produce())(t)
		x.ReshardWithin(2, time.Minute)

		done := make(chan struct{})
		go func() {
			defer close(done)
			if offset, err := produce(); offset != 1 || err != nil {
				t.Errorf("a batch sent between the epochs: offset %d, %v; want 1", offset, err)
			}
		}()
		synctest.Wait()
		w.broker.Serve(x.start().Log, x.Newest())
		<-done
	})
}

func TestLargeBatchIsRetriedAfterAMirrorReplay(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		x.EnableMirror()
		ctx, w := t.Context(), x.start()
		w.create("orders", 1)
		half := topic.Record{Value: make([]byte, 8<<20)}
		for range 2 {
			batch := topic.Batch{Producer: &topic.Producer{ID: 1}, Records: []topic.Record{half, half, {}}}
			if offset, err := sitetest.Must(w.Produce(ctx, Produce{Topic: "orders", Batch: batch}))(t).Wait(ctx); offset != 0 || err != nil {
				t.Fatalf("offset %d, %v", offset, err)
			}
			w.Kill()
			w = x.start()
			if end := sitetest.Must(w.Log.Topics().End(ctx, orders0Stream))(t); end.Next != 3 {
				t.Fatalf("%+v", end)
			}
		}
	})
}
