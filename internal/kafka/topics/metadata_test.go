package topics

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitingMetadataFollowsAReshard(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 4)
		x.ReshardWithin(2, time.Minute)
		time.Sleep(time.Minute) // the writer notices that its epoch has ended

		done := make(chan struct{})
		go func() {
			defer close(done)
			m, err := w.Metadata(t.Context(), MetadataQuery{Topics: []string{"orders"}, Connected: time.Now(), WithShards: true})
			if err != nil || len(m.Owners) != 2 || m.Topics[0].lacksLeader() {
				t.Errorf("metadata requested between the epochs: %+v, %v; want leaders on 2 shards", m, err)
			}
		}()
		synctest.Wait()
		w.broker.Serve(x.start().Log, x.Newest())
		<-done
	})
}

func TestMetadataKeepsKnownTopicsAfterItsDeadline(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		w := x.start()
		w.create("orders", 4)
		if _, err := w.Directory(t.Context()); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 0)
		defer cancel()
		m, err := w.Metadata(ctx, MetadataQuery{Topics: []string{"orders", "unlisted"}})
		if err != nil || len(m.Topics[0].Leaders) != 4 || !errors.Is(m.Topics[1].Err, context.DeadlineExceeded) {
			t.Fatalf("%+v, %v", m.Topics, err)
		}
	})
}
