package topics

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// separateCatalog can fail while its writers run, as PostgreSQL can.
type separateCatalog struct{ catalog.Catalog }

type separateServer struct{ catalog.Server }

func (c separateCatalog) Server() catalog.Server { return separateServer{c.Catalog.Server()} }

func (separateServer) Separate() bool { return true }

func inSeparateSite(t *testing.T, shards uint32, test func(*testing.T, *topicSite)) {
	inTopicSite(t, shards, func(t *testing.T, x *topicSite) {
		x.Cat = separateCatalog{x.Cat}
		test(t, x)
	})
}

// startBehind starts a writer whose catalog calls hang while frozen is set.
func (x *topicSite) startBehind(frozen *atomic.Bool, shards ...segment.Shard) *topicWriter {
	healthy := x.Cat
	defer func() { x.Cat = healthy }()
	x.Cat = verbs.Around(healthy, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
		for frozen.Load() {
			if err := wakeup.Sleep(ctx, 100*time.Millisecond); err != nil {
				return fmt.Errorf("%w: %w", catalog.ErrUnavailable, err)
			}
		}
		return do(ctx)
	})
	w := x.start(shards...)
	x.T.Cleanup(func() { frozen.Store(false) })
	return w
}

// promptly fails the test unless a request ends before its deadline.
func promptly[T any](t *testing.T, request func(context.Context) (T, error)) (T, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	result, err := request(ctx)
	if ctx.Err() != nil {
		t.Fatalf("the request waited for the catalog: %v", err)
	}
	return result, err
}

// send produces one record of an idempotent producer.
func (w *topicWriter) send(ctx context.Context, p Partition, sequence int32) (int64, error) {
	batch := topic.Batch{AckAll: true, Retries: true, Producer: &topic.Producer{ID: 7, Sequence: sequence}, Records: []topic.Record{{}}}
	pending, err := w.For(w.caller).Produce(ctx, Produce{Topic: p.Topic, Partition: p.Index, Batch: batch})
	if err != nil {
		return -1, err
	}
	return pending.Wait(ctx)
}

func (w *topicWriter) sendPromptly(p Partition, sequence int32) (int64, error) {
	w.x.T.Helper()
	return promptly(w.x.T, func(ctx context.Context) (int64, error) { return w.send(ctx, p, sequence) })
}

func (w *topicWriter) wantSent(p Partition, sequence int32) {
	w.x.T.Helper()
	if offset, err := w.sendPromptly(p, sequence); err != nil || offset != int64(sequence) {
		w.x.T.Fatalf("sequence %d of %v: offset %d, %v", sequence, p, offset, err)
	}
}

func TestProducersContinueDuringACatalogOutage(t *testing.T) {
	inSeparateSite(t, 1, func(t *testing.T, x *topicSite) {
		var frozen atomic.Bool
		x.EnableMirror()
		w := x.startBehind(&frozen)
		w.create("orders", 2)
		w.wantSent(orders0, 0)
		x.Must(w.AddPartitions(t.Context(), "orders", 3, false)) // which closes its partitions
		time.Sleep(11 * time.Minute)
		frozen.Store(true)
		for sequence := range int32(3) {
			w.wantSent(orders0, sequence+1)
			w.wantSent(Partition{"orders", 2}, sequence) // it was never used
			time.Sleep(time.Minute)
		}
		w.wantSent(orders0, 2) // a retry
		for name, p := range map[string]Partition{"a gap in the sequence": orders0, "an unknown topic": {"new", 0}} {
			if _, err := w.sendPromptly(p, 9); !chainread.IsOutage(err) || chainread.IsAny(err, topic.ErrSequence, ErrNoTopic) {
				t.Errorf("%s was refused without the catalog: %v", name, err)
			}
		}
		if end, _, err := w.ListOffset(t.Context(), orders0, Latest); err != nil || end != 4 {
			t.Errorf("the end after 4 acknowledged records: %d, %v", end, err)
		}
		frozen.Store(false)
		time.Sleep(time.Minute)
		w.wantRange(0, 4)
		x.Want(sitetest.ErrOf(w.send(t.Context(), orders0, 9)), topic.ErrSequence)
	})
}

func TestFirstMetadataDuringACatalogOutageHasEveryLeader(t *testing.T) {
	inSeparateSite(t, 2, func(t *testing.T, x *topicSite) {
		var frozen atomic.Bool
		w := x.startBehind(&frozen, 0)
		x.start(1).create("orders", 8)
		time.Sleep(3 * topicsPoll)
		frozen.Store(true)
		for range 2 {
			m, err := promptly(t, func(ctx context.Context) (Metadata, error) {
				return w.Metadata(ctx, MetadataQuery{Topics: []string{"orders", "new"}, Create: true, Connected: time.Now()})
			})
			if err != nil || len(m.Brokers) != 2 || len(m.Topics[0].Leaders) != 8 || m.Topics[0].lacksLeader() {
				t.Fatalf("%+v, %v", m, err)
			}
			if err := m.Topics[1].Err; err == nil || errors.Is(err, ErrNoTopic) {
				t.Errorf("a topic that may exist: %v", err)
			}
		}
		frozen.Store(false)
		time.Sleep(3 * topicsPoll)
		m := sitetest.Must(w.Metadata(t.Context(), MetadataQuery{Topics: []string{"new"}, Create: true}))(t)
		x.Must(m.Topics[0].Err)
	})
}

func TestNoProcessReportsAnEndBeforeStoredRecords(t *testing.T) {
	inSeparateSite(t, 1, func(t *testing.T, x *topicSite) {
		var frozen atomic.Bool
		w, other := x.startBehind(&frozen), x.command()
		w.create("orders", 1)
		w.wantSent(orders0, 0)
		frozen.Store(true)
		w.wantSent(orders0, 1)
		if end, err := other.PartitionEnd(t.Context(), topic.DefaultPrefix, orders0Stream); err == nil {
			t.Errorf("the end after 2 acknowledged records: %+v", end)
		}
		if got, err := other.Partitions(t.Context(), "orders", 0, 1); err == nil && !got[0].Unpublished {
			t.Errorf("described as complete: %+v", got)
		}
		if got, err := other.SeekOffsets(t.Context(), []Partition{orders0}, Seek{Offset: Latest}); err == nil {
			t.Errorf("a reset to %v", got)
		}
		frozen.Store(false)
		if end, err := other.PartitionEnd(t.Context(), topic.DefaultPrefix, orders0Stream); err != nil || end.Next != 2 {
			t.Errorf("after the outage: %+v, %v", end, err)
		}
	})
}

func TestReplacedOwnerAddsNothingToADeletedTopic(t *testing.T) {
	inSeparateSite(t, 1, func(t *testing.T, x *topicSite) {
		var frozen atomic.Bool
		old := x.startBehind(&frozen)
		old.create("orders", 1)
		old.wantSent(orders0, 0)
		frozen.Store(true)
		old.wantSent(orders0, 1)
		w := x.start()
		w.wantSent(orders0, 1) // a retry
		w.wantSent(orders0, 2)
		if _, err := old.sendPromptly(orders0, 3); !chainread.IsOutage(err) || errors.Is(err, topic.ErrSequence) {
			t.Errorf("the next batch at the replaced owner: %v", err)
		}
		x.Must(w.DeleteTopic(t.Context(), "orders"))
		w.create("orders", 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if offset, err := old.send(ctx, orders0, 2); err == nil {
			t.Errorf("the replaced owner acknowledged offset %d", offset)
		}
		frozen.Store(false)
		time.Sleep(time.Minute)
		w.wantSent(orders0, 0)
		w.wantRange(0, 1)
	})
}
