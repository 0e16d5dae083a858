package topics

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// createMany creates topics with four partitions and a retention rule each.
func (w *topicWriter) createMany(count int) (names []string) {
	var wanted []NewTopic
	for i := range count {
		names = append(names, fmt.Sprint("t", i))
		wanted = append(wanted, NewTopic{Name: names[i], Partitions: 4, Configs: map[string]string{"retention.ms": "86400000"}})
	}
	for _, r := range w.CreateTopics(w.x.T.Context(), wanted) {
		w.x.Must(r.Err)
	}
	return names
}

func TestDeletingManyTopicsCostsNoMoreThanAFew(t *testing.T) {
	cost := func(count int) (requests [3]int64) {
		inTopicSite(t, 2, func(t *testing.T, x *topicSite) {
			w := x.start()
			names := w.createMany(count)
			puts := x.putsOf(func() { x.Must(errors.Join(w.DeleteTopics(x.Counted(), names)...)) })
			requests = [3]int64{x.Queries.Load(), x.Gets.Load(), puts}
			if rules := sitetest.Must(w.broker.Parts().Streams.Rules(t.Context()))(t); len(rules) > 0 {
				t.Errorf("these rules outlived their topics: %v", rules)
			}
		})
		return requests
	}
	if few, many := cost(3), cost(100); few != many {
		t.Errorf("queries, reads and writes: %v for 3 topics, but %v for 100", few, many)
	}
}

func TestDeletingManyTopicsCoversUnpublishedRows(t *testing.T) {
	inTopicSite(t, 8, func(t *testing.T, x *topicSite) {
		w := x.start()
		names := append(w.createMany(12), "orders")
		w.create("orders", 1)
		w.create("a", 1)
		w.produce(3)
		for _, name := range names {
			w.Write(topic.DefaultPrefix.Stream(name, 0), localtier.AckLocal, 2, 10)
		}
		x.Must(errors.Join(w.DeleteTopics(t.Context(), append(names, "a"))...))
		w.Stop()
		x.Rebuild(false)
		w = x.start()
		for _, name := range names {
			w.create(name, 1)
			if got := fetchOne(t.Context(), w.Session, Partition{name, 0}, 0, 1<<20, 0); got.Err != nil || got.End != 0 {
				t.Errorf("the new topic %s ends at %d: %v", name, got.End, got.Err)
			}
		}
	})
}

func TestDeadOwnerDelaysOnlyItsOwnTopics(t *testing.T) {
	inTopicSite(t, 2, func(t *testing.T, x *topicSite) {
		w, dead := x.start(0), x.start(1)
		names := []string{"a", "b", "c", "d", "e", "f", "g", "h"}
		for _, name := range names {
			w.create(name, 1)
		}
		dead.Kill()
		byShard := []error{nil, ErrTopicDeleting}
		for i, err := range w.DeleteTopics(t.Context(), names) {
			x.Want(err, byShard[segment.ShardOf(topic.DefaultPrefix.Stream(names[i], 0), 2)])
		}
	})
}

// s3Delays is a bucket with the latency of S3.
type s3Delays struct{ objstore.Driver }

func (d s3Delays) Get(ctx context.Context, key string, r objstore.Range, ifMatch string) (io.ReadCloser, objstore.Info, error) {
	time.Sleep(25 * time.Millisecond)
	return d.Driver.Get(ctx, key, r, ifMatch)
}

func (d s3Delays) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, o objstore.PutOptions) (objstore.Info, error) {
	time.Sleep(50 * time.Millisecond)
	return d.Driver.Put(ctx, key, body, size, o)
}

// hintedWriters delivers TopicsChanged by address.
type hintedWriters struct {
	broker.Remote
	writers map[string]*topicWriter
	hints   atomic.Int64
}

func (h *hintedWriters) TopicsChanged(_ context.Context, owner string) {
	h.hints.Add(1)
	h.writers[owner].PollSoon()
}

// With -v, it also prints how long the deletion takes behind S3's latency.
func TestOwnersDeleteTheirPartitionsTogether(t *testing.T) {
	const owners = 3
	for phase := time.Duration(0); phase < topicsPoll; phase += topicsPoll / 5 {
		inTopicSite(t, 2*owners, func(t *testing.T, x *topicSite) {
			var entries atomic.Int64
			x.Cat = verbs.Around(x.Cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
				if v.Name == "UpdateState" && v.About[0] == statetable.Journal+"number" {
					entries.Add(1)
				}
				time.Sleep(time.Millisecond)
				return do(ctx)
			})
			x.Reads = sitetest.Must(objstore.New(s3Delays{x.Bucket}, objstore.Config{}))(t)
			x.Classes = objstore.Classes{string(segment.ClassStandard): {x.Reads}}
			remote := &hintedWriters{writers: map[string]*topicWriter{}}
			x.remote = remote
			var w *topicWriter
			for i := range segment.Shard(owners) {
				w = x.start(i, i+owners)
				remote.writers[sitetest.Must(x.Cat.Chain(t.Context(), segment.Chain{Epoch: 1, Shard: i}))(t).Address] = w
			}
			names := w.createMany(100)
			time.Sleep(topicsPoll + phase)
			entries.Store(0)
			began := time.Now()
			x.Must(errors.Join(w.DeleteTopics(t.Context(), names)...))
			t.Logf("%v, with %d journal entries", time.Since(began), entries.Load())
			// Each owner has three steps, and its periodic task may repeat one that another owner has begun.
			if entries.Load() > 1+4*owners || remote.hints.Load() != owners-1 {
				t.Errorf("%d journal entries and %d hints for %d owners", entries.Load(), remote.hints.Load(), owners)
			}
		})
	}
}

func TestHintsCauseALimitedNumberOfPolls(t *testing.T) {
	inTopicSite(t, 1, func(t *testing.T, x *topicSite) {
		var polls atomic.Int64
		x.Cat = verbs.Around(x.Cat, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
			if v.Name == "GetState" && v.About[0] == topicsChangedKey {
				polls.Add(1)
			}
			return do(ctx)
		})
		w := x.start()
		polls.Store(0)
		for range 950 {
			w.PollSoon()
			time.Sleep(time.Millisecond)
		}
		if got := polls.Load(); got != 9 {
			t.Errorf("%d polls, want 9", got)
		}
	})
}
