package partitions

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

const partition = "topics/t/0"

// fakeLog is a shard with one partition, whose rows are durable at once. It is also the writer's Witness.
type fakeLog struct {
	t     *testing.T
	shard *Shard
	cat   *memory.Catalog

	rows      []segment.Row // rows[i] has seq i+1
	producers map[string]Entry
	// The last seqs that are absorbed, mirrored and deleted.
	absorbed, mirrored, deleted segment.Seq

	salvagedSequence uint64
	notOwner         error
	fence            []byte
	flushes          int
}

func newFakeLog(t *testing.T) *fakeLog {
	l := &fakeLog{t: t, cat: memory.New(memory.Options{}), producers: map[string]Entry{}}
	_, err := l.cat.Init(t.Context(), uuid.New())
	l.must(err)
	l.restart()
	return l
}

// restart discards what the Shard has in memory.
func (l *fakeLog) restart() {
	l.shard = NewShard(l, Options{
		Chain: segment.Chain{Epoch: 1}, Topics: NewTopics(l), State: l.cat, Now: time.Now, Logger: slog.New(slog.DiscardHandler),
		Catalog: l.cat,
	})
}

func (l *fakeLog) TopicPrefix() string { return string(topic.DefaultPrefix) }

func (l *fakeLog) Compacted() string { return "" }

func (l *fakeLog) AbortFence() []byte { return l.fence }

func (l *fakeLog) Frontier() (segment.Pos, segment.Seq) {
	return segment.Pos{Epoch: 1, Seq: l.absorbed + 1}, max(l.absorbed, l.mirrored) + 1
}

func (l *fakeLog) AwaitQueued(context.Context, func(string) bool) error { return nil }

func (l *fakeLog) Unpublished(context.Context) (map[string]segment.Seq, error) {
	if l.absorbed == l.last() {
		return nil, nil
	}
	return map[string]segment.Seq{partition: l.last()}, nil
}

func (l *fakeLog) Publish(context.Context, string) error {
	l.absorbed = l.last()
	return nil
}

func (l *fakeLog) PublishAll(ctx context.Context, first func()) (segment.Seq, error) {
	first()
	l.flushes++
	return l.last() + 1, l.Publish(ctx, partition)
}

func (l *fakeLog) PinAbsorbed(ctx context.Context) (context.Context, error) { return ctx, nil }

func (l *fakeLog) ReadLocal(_ context.Context, _ string, from, to segment.Seq) ([]segment.Row, error) {
	if from <= l.deleted {
		return nil, ErrNotLocal
	}
	return l.rows[from-1 : to], nil
}

func (l *fakeLog) LastAppend(_, producer string) (Entry, bool) {
	e, known := l.producers[producer]
	e.Digest = nil
	return e, known
}

func (l *fakeLog) AwaitLastAppend(_ context.Context, _, producer string) (Entry, bool, error) {
	e, known := l.producers[producer]
	return e, known, nil
}

func (l *fakeLog) FollowsSalvaged(_ string, sequence uint64) bool {
	return sequence == l.salvagedSequence
}

func (l *fakeLog) Term() (segment.Term, bool) { return 1, false }

func (l *fakeLog) ConfirmOwner(context.Context, string) error { return l.notOwner }

func (l *fakeLog) InOutage() bool { return false }

func (l *fakeLog) last() segment.Seq { return segment.Seq(len(l.rows)) }

// produce makes the calls of a real log for a batch of one part.
func (l *fakeLog) produce(b topic.Batch) (offset int64, _ error) {
	ctx, a := l.t.Context(), cut(b)
	l.must(l.shard.LoadFence(ctx, a))
	l.must(l.shard.Load(ctx, partition))
	if a.Idempotent() && !l.shard.TakeSequence(a) {
		last, err := l.shard.CheckRetry(ctx, a)
		if err != nil {
			return 0, err
		}
		original, err := l.shard.FindRetry(ctx, a, last)
		return original.Offset, err
	}
	if err := l.shard.Number(a, [][]segment.Row{a.Rows}); err != nil {
		return 0, err
	}
	at := segment.Pos{Epoch: 1, Seq: l.last() + 1}
	l.rows = append(l.rows, a.Rows...)
	l.shard.Queued(a, at.Seq, l.last())
	if a.Idempotent() {
		l.producers[a.ProducerName] = Entry{At: at, Rows: len(a.Rows), Sequence: a.Sequence, Digest: a.Digest}
	}
	return a.Offset, nil
}

func (l *fakeLog) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *fakeLog) putState(key string, value []byte) {
	l.t.Helper()
	_, err := l.cat.UpdateState(l.t.Context(), catalog.StateChange{Key: key, Value: value, Expect: catalog.AnyVersion})
	l.must(err)
}

func (l *fakeLog) producesAt(b topic.Batch, want int64) {
	l.t.Helper()
	if got, err := l.produce(b); err != nil || got != want {
		l.t.Fatalf("got offset %d, %v; want %d", got, err, want)
	}
}

func (l *fakeLog) refuses(b topic.Batch, want error) {
	l.t.Helper()
	if got, err := l.produce(b); !errors.Is(err, want) {
		l.t.Fatalf("got offset %d, %v; want %v", got, err, want)
	}
}

func (l *fakeLog) endsAt(want int64) {
	l.t.Helper()
	if got, err := l.shard.End(l.t.Context(), partition); err != nil || got.Next != want {
		l.t.Fatalf("got the end %+v, %v; want offset %d", got, err, want)
	}
}

func cut(b topic.Batch) *Append { return CutBatch(partition, "", b, new(topic.RowBuffer)) }

func batchOf(values ...string) (b topic.Batch) {
	for _, v := range values {
		b.Records = append(b.Records, topic.Record{Time: 1, Key: []byte("k"), Value: []byte(v)})
	}
	return b
}

func inTransaction(n uint64) topic.Batch {
	b := batchOf("v")
	b.Transaction = n
	return b
}

func sequenced(epoch int16, sequence int32, values ...string) topic.Batch {
	b := batchOf(values...)
	b.Producer = &topic.Producer{ID: 1, Epoch: epoch, Sequence: sequence}
	return b
}
