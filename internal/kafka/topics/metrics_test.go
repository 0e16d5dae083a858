package topics

import (
	"strconv"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/sitetest"
)

func TestTrafficSeriesFollowTheBusiestTopics(t *testing.T) {
	s, d, now := &Service{}, &Directory{ByName: map[string]Definition{}}, time.Now()
	for i := range 5 * maxTopicSeries {
		d.ByName[strconv.Itoa(i)] = Definition{ID: "id"}
	}
	before, highest := s.traffic.collect(d, now), map[string]int64{}
	for round := range 10 {
		first := round % 5 * maxTopicSeries
		for i := range maxTopicSeries {
			s.CountTraffic(strconv.Itoa(first+i), Traffic{RecordsIn: 1, BytesIn: 100})
		}
		now = now.Add(time.Hour)
		series, increase := s.traffic.collect(d, now), int64(0)
		for name, got := range series {
			if got.RecordsIn < highest[name] {
				t.Fatalf("the counter of %s fell", name)
			}
			highest[name] = got.RecordsIn
			if was, ok := before[name]; ok {
				increase += got.RecordsIn - was.RecordsIn
			}
		}
		if _, named := series[strconv.Itoa(first+99)]; !named || len(series) != maxTopicSeries+1 || increase != maxTopicSeries {
			t.Fatalf("round %d: %d series rose by %d; a busy topic is named: %v", round, len(series), increase, named)
		}
		before = series
	}
	s.CountTraffic("new", Traffic{RecordsIn: 3})
	s.CountTraffic("unlisted", Traffic{RecordsIn: 4})
	s.traffic.collect(d, now)
	got := s.traffic.collect(&Directory{ByName: map[string]Definition{"new": {ID: "id"}}}, now.Add(listingPatience))
	if len(got) != 2 || len(s.traffic.topics) != 1 || got["new"].RecordsIn != 3 || got[otherTopics].RecordsIn != highest[otherTopics]+4 {
		t.Errorf("after the deletion of the others: %v", got)
	}
}

func TestSizeSeriesNameTheLargestTopics(t *testing.T) {
	sizes := map[string]int64{}
	for i := range maxTopicSeries + 4 {
		sizes[strconv.Itoa(i)] = int64(i)
	}
	if got := largest(sizes); len(got) != maxTopicSeries+1 || got[otherTopics] != 1+2+3 {
		t.Errorf("%d series, and %d other bytes", len(got), got[otherTopics])
	}
}

func TestSizeSeriesCountEachPartitionOnce(t *testing.T) {
	inTopicSite(t, 2, func(t *testing.T, x *topicSite) {
		ctx, first := t.Context(), x.start()
		first.create("orders", 8)
		first.produceToAll(ctx, 8, 0)
		var want int64
		for _, p := range sitetest.Must(first.Sizes(ctx, nil, func(Partition) bool { return true }))(t) {
			want += p.Bytes
		}
		size := func(w *topicWriter) int64 {
			sampler, d := sizeSampler{Service: w.Service}, sitetest.Must(w.Directory(ctx))(t)
			sitetest.Must(sampler.sample(ctx, d))(t)
			w.sampled.Store(sitetest.Must(sampler.sample(x.Counted(), d))(t))
			if queries := x.Queries.Swap(0); queries != 1 {
				t.Errorf("an idle sample took %d queries", queries)
			}
			return w.Metrics().Sizes["orders"]
		}
		if got := size(first); got != want || got == 0 {
			t.Fatalf("%d bytes, want %d", got, want)
		}
		first.Stop()
		a, b := x.start(0), x.start(1)
		if got := first.Metrics().Sizes["orders"] + size(a) + size(b); got != want {
			t.Errorf("%d bytes after a move, want %d", got, want)
		}
		x.Reshard(3)
		time.Sleep(sampleEvery) // the old owners learn of the new epoch
		last := x.start()
		if got := a.Metrics().Sizes["orders"] + b.Metrics().Sizes["orders"] + size(last); got != want {
			t.Errorf("%d bytes after a reshard, want %d", got, want)
		}
		x.Must(last.DeleteTopic(ctx, "orders"))
		if time.Sleep(2 * topicsPoll); len(last.Metrics().Sizes) != 0 {
			t.Error("a deleted topic has a size")
		}
	})
}

func BenchmarkCountTraffic(b *testing.B) {
	var s Service
	for b.Loop() {
		s.CountTraffic("orders", Traffic{RecordsIn: 1})
	}
}
