package topics

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/segment"
)

// wantFixedCosts compares the catalog calls of each step at two sizes, and bounds its GETs by the objects.
func wantFixedCosts(t *testing.T, steps func(x *topicSite, n int32, step func(string, func(context.Context)))) {
	got := map[int32]map[string]int64{4: {}, 40: {}}
	for n, cost := range got {
		inTopicSite(t, 1, func(_ *testing.T, x *topicSite) {
			steps(x, n, func(name string, run func(context.Context)) {
				time.Sleep(time.Until(time.Now().Truncate(2 * time.Second).Add(2*time.Second + time.Millisecond))) // between polls
				run(x.Counted())
				synctest.Wait()
				cost[name] = x.Queries.Swap(0)
				slots := sitetest.Must(x.Cat.Chain(x.T.Context(), segment.Chain{Epoch: 1}))(x.T).AbsorbedEnd
				if gets := x.Gets.Swap(0); gets > 2*int64(slots)+2 {
					x.T.Errorf("%s at size %d: %d GETs", name, n, gets)
				}
			})
		})
	}
	if t.Log(got[4]); !maps.Equal(got[4], got[40]) {
		t.Errorf("at ten times the size: %v", got[40])
	}
}

func ordersPartitions(n int32) (all []Partition) {
	for i := range n {
		all = append(all, Partition{"orders", i})
	}
	return all
}

// produceToAll publishes an idempotent batch of i+1 records in each partition i.
func (w *topicWriter) produceToAll(ctx context.Context, n, round int32) {
	t, s := w.x.T, w.Preload(ctx, ordersPartitions(n))
	var pending []topic.Pending
	for i := range n {
		b := topic.Batch{Records: make([]topic.Record, i+1), Producer: &topic.Producer{Sequence: round * (i + 1)}}
		pending = append(pending, sitetest.Must(s.Produce(ctx, Produce{Topic: "orders", Partition: i, Batch: b}))(t))
	}
	for i, p := range pending {
		if got := sitetest.Must(p.Wait(ctx))(t); got != int64(round)*int64(i+1) {
			t.Fatalf("partition %d has offset %d in round %d", i, got, round)
		}
	}
	_, resume, err := w.Log.PauseStreams(t.Context(), "topics/", true)
	w.x.Must(err)
	resume()
}

// wantOffsets expects each partition's offset after some rounds of produceToAll.
func (w *topicWriter) wantOffsets(ctx context.Context, n int32, timestamp, rounds int64) {
	var lookups []*OffsetLookup
	for _, p := range ordersPartitions(2 * n) {
		lookups = append(lookups, &OffsetLookup{Partition: p, Timestamp: timestamp})
	}
	w.ListOffsets(ctx, lookups)
	for _, l := range lookups {
		if l.Index >= n {
			w.x.Want(l.Err, ErrNoTopic)
		} else if l.Err != nil || l.Offset != rounds*int64(l.Index+1) {
			w.x.T.Fatalf("%+v after %d rounds", l, rounds)
		}
	}
}

func TestRequestsDoNotGrowWithPartitions(t *testing.T) {
	wantFixedCosts(t, func(x *topicSite, n int32, step func(string, func(context.Context))) {
		t, w := x.T, x.start()
		w.create("orders", n)
		time.Sleep(2*topicsPoll + time.Millisecond)
		forget := func() {
			w.close(func(Partition, *partition) bool { return true })
			for i := range n {
				w.Log.Topics().Reload(topic.DefaultPrefix.Stream("orders", i))
			}
		}
		forget()
		step("first produce", func(ctx context.Context) { w.produceToAll(ctx, n, 0) })
		forget()
		step("produce without saved ends", func(ctx context.Context) { w.produceToAll(ctx, n, 1) })
		forget()
		step("restart", func(ctx context.Context) { x.Must(w.loadEnds(ctx, w.broker.StreamLog(orders0Stream))) })
		step("starts", func(ctx context.Context) { w.wantOffsets(ctx, n, Earliest, 0) })
		step("known starts", func(ctx context.Context) { w.wantOffsets(ctx, n, Earliest, 0) })
		step("retention.bytes", func(ctx context.Context) {
			x.Must(setConfig(t, w.Session, retentionBytesConfig, "1"))
			sitetest.Must(w.Directory(t.Context()))(t)
			x.Must((&sizeRetention{Service: w.Service, measured: map[string]measurement{}}).step(ctx))
		})
		time.Sleep(15 * time.Second)
		saved := sitetest.Must(catalog.AllState(t.Context(), x.Cat, topic.EndKey("")))(t)
		if len(saved) != int(n) || slices.ContainsFunc(saved, func(r catalog.StateRecord) bool { return r.Version != saved[0].Version }) {
			t.Errorf("%d quiet partitions were not saved in one transaction: %v", n, saved)
		}
		forget()
		step("ends", func(ctx context.Context) { w.wantOffsets(ctx, n, Latest, 2) })
		step("trimmed starts", func(ctx context.Context) { w.wantOffsets(ctx, n, Earliest, 1) })
		for _, st := range sitetest.Must(x.Cat.Streams(t.Context(), "", 0))(t) {
			sitetest.Must(x.Cat.TrimStream(t.Context(), st.Name, st.Last.Next()))(t)
		}
		step("deleted starts", func(ctx context.Context) { w.wantOffsets(ctx, n, Earliest, 2) })
		forget()
		step("fetch", func(ctx context.Context) {
			req := FetchRequest{MaxBytes: 1}
			for _, p := range ordersPartitions(2 * n) {
				req.Partitions = append(req.Partitions, FetchPartition{Partition: p, Offset: 2 * int64(p.Index+1)})
			}
			if got := fetchAll(ctx, w.Session, req)[1]; got.Err != nil || got.Start != 4 || got.End != 4 {
				t.Errorf("%+v", got)
			}
		})
	})
}

func TestRequestsDoNotGrowWithTopics(t *testing.T) {
	wantFixedCosts(t, func(x *topicSite, n int32, step func(string, func(context.Context))) {
		t, w := x.T, x.start()
		var all []NewTopic
		var names []string
		for i := range n {
			all = append(all, NewTopic{Name: fmt.Sprint("t", i), Partitions: 1, Configs: overrides{retentionConfig: "1000"}})
			names = append(names, fmt.Sprint("u", i))
		}
		step("create", func(ctx context.Context) { x.Must(w.CreateTopics(ctx, all)[n-1].Err) })
		for _, name := range []string{"create on first use", "metadata"} {
			step(name, func(ctx context.Context) {
				x.Must(sitetest.Must(w.Metadata(ctx, MetadataQuery{Topics: names, Create: true}))(t).Topics[n-1].Err)
			})
		}
		step("describe", func(ctx context.Context) {
			describe := w.Describer(ctx, names)
			for _, name := range names {
				sitetest.Must(describe(name))(t)
			}
		})
	})
}

func TestPartitionLimit(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		ctx, w := t.Context(), x.start()
		setLimit := func(n int) {
			x.Must(w.Enable(ctx, Options{Advertise: "a.invalid:1", PartitionLimit: n}))
			x.Must(w.announceLeader(ctx, w.broker.StreamLog(orders0Stream)))
		}
		setLimit(10)
		w.create("orders", 2)
		x.Must(w.AddPartitions(ctx, "orders", 4, false))
		x.QueryDelay.Store(int64(time.Millisecond))
		var racing sync.WaitGroup
		for i := range 8 {
			s := x.command()
			racing.Go(func() { s.CreateTopics(x.Counted(), []NewTopic{{Name: fmt.Sprint("t", i), Partitions: 2}}) })
		}
		racing.Wait()
		if got := sitetest.Must(w.Directory(ctx))(t).partitions; got != 10 {
			t.Fatalf("%d partitions", got)
		}
		setLimit(8)
		x.Want(sitetest.ErrOf(x.command().CreateTopic(ctx, NewTopic{Name: "u", Partitions: 1, DryRun: true})), ErrPartitionLimit)
		x.Want(w.AddPartitions(ctx, "orders", 5, false), ErrPartitionLimit)
		x.Want(sitetest.Must(w.Metadata(ctx, MetadataQuery{Topics: []string{"u"}, Create: true}))(t).Topics[0].Err, ErrPartitionLimit)
		w.produce(1)
		x.Must(setConfig(t, w.Session, retentionConfig, "1000"))
		x.Must(w.DeleteTopic(ctx, "orders"))
		results := w.CreateTopics(ctx, []NewTopic{{Name: "u", Partitions: 2}, {Name: "v", Partitions: 1}})
		x.Must(results[0].Err)
		x.Want(results[1].Err, ErrPartitionLimit)
	})
	for limit, want := range map[int64]int{0: MaxTotalPartitions, 64 << 20: MaxPartitions, 128 << 20: 16384, 1 << 30: MaxTotalPartitions} {
		if got := partitionLimit(memlimit.Of(limit)); got != want {
			t.Errorf("%d bytes allow %d partitions, want %d", limit, got, want)
		}
	}
}
