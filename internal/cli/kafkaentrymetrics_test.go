package cli

import (
	"context"
	"slices"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/twmb/franz-go/pkg/kgo"

	processes "github.com/strandline/strandline/internal/harness/child"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/segment"
)

// counterWith adds up the series of a counter that have a label with some value.
func counterWith(t *testing.T, server *running, name, value string) (sum float64) {
	t.Helper()
	for _, m := range scraped(t, server.url)[name].GetMetric() {
		if slices.ContainsFunc(m.GetLabel(), func(l *dto.LabelPair) bool { return l.GetValue() == value }) {
			sum += m.GetCounter().GetValue()
		}
	}
	return sum
}

func partitionOnShard(name string, shard segment.Shard, shards uint32) (index int32) {
	for segment.ShardOf(topic.DefaultPrefix.Stream(name, index), shards) != shard {
		index++
	}
	return index
}

// The producer has two connections to one owner, and its transactions begin on each in turn.
func TestRelayedTransactionsAreCountedAndKeepTheirConnections(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	ports, err := processes.ReserveRange(5)
	stopOnError(t, err)
	tier := with(shared(t), "--kafka", "127.0.0.1:0", "--kafka-entry-shards", "4", "--kafka-relay-window", "10ms", "--kafka-partitions", "32")
	owner := startWriter(t, tier, t.TempDir(), "--shards", "1-3", "--zone", "b", "--kafka-entry", "127.0.0.1:0")
	entry := startWriter(t, tier, t.TempDir(), "--shards", "0", "--zone", "a", "--kafka-entry", ports.String())
	producer, err := kgo.NewClient(kgo.SeedBrokers(ports.String()), kgo.TransactionalID("tx"), kgo.AllowAutoTopicCreation(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	stopOnError(t, err)
	defer producer.Close()

	shards, relayed := []segment.Shard{1, 2}, 0.0
	for round := 0; round < 2 || relayed == 0; round++ { // a slow upload sends its messages directly
		stopOnError(t, producer.BeginTransaction())
		for _, shard := range shards {
			stopOnError(t, producer.ProduceSync(ctx, &kgo.Record{Topic: "t", Partition: partitionOnShard("t", shard, 4), Value: make([]byte, 500_000)}).FirstErr())
		}
		stopOnError(t, producer.EndTransaction(ctx, kgo.TryCommit))
		slices.Reverse(shards)
		if relayed = counterWith(t, entry, "strandline_kafka_entry_bytes_total", "bucket"); relayed == 0 {
			time.Sleep(time.Second)
		}
	}
	if closed := counterWith(t, owner, "strandline_kafka_closed_connections_total", "produce-failed") + counterWith(t, owner, "strandline_kafka_closed_connections_total", "stale"); closed > 0 {
		t.Errorf("the owner closed %v of the producer's connections", closed)
	}
	uploaded, downloaded := counterWith(t, entry, "strandline_store_bytes_total", "out"), counterWith(t, owner, "strandline_store_bytes_total", "in")
	if min(uploaded, downloaded) < relayed {
		t.Errorf("%v bytes were relayed, but the store metrics show %v uploaded and %v downloaded", relayed, uploaded, downloaded)
	}
}
