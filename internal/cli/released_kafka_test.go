//go:build unix

package cli

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The topic and the group of the tests of releases.
const (
	ordersTopic      = "orders"
	ordersPartitions = 4
	billingGroup     = "billing"
)

// orderOffsets has one offset for each partition.
type orderOffsets [ordersPartitions]int64

// ordersClient is a Kafka client that fails its test on an error.
type ordersClient struct {
	*kgo.Client
	t *testing.T
}

// kafkaPatience only ends a test that hangs.
const kafkaPatience = 2 * time.Minute

func newOrdersClient(t *testing.T, seeds []string, options ...kgo.Opt) ordersClient {
	t.Helper()
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(seeds...), kgo.WithContext(t.Context()), kgo.DisableClientMetrics(),
		kgo.AlwaysRetryEOF(), kgo.UnknownTopicRetries(-1), kgo.RequestRetries(1000), kgo.RetryTimeout(kafkaPatience),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.FetchMaxWait(time.Second),
		kgo.ConsumeStartOffset(kgo.NewOffset().AtStart()), kgo.ConsumeResetOffset(kgo.NoResetOffset()))...)
	stopOnError(t, err)
	t.Cleanup(c.Close)
	return ordersClient{c, t}
}

func joinBilling(t *testing.T, seeds ...string) ordersClient {
	t.Helper()
	return newOrdersClient(t, seeds, kgo.ConsumeTopics(ordersTopic), kgo.ConsumerGroup(billingGroup), kgo.DisableAutoCommit(), kgo.SessionTimeout(30*time.Minute))
}

// orderAt returns the record that belongs at an offset. Some have a null key or value.
func orderAt(partition int32, offset int64) *kgo.Record {
	r := &kgo.Record{
		Topic: ordersTopic, Partition: partition, Offset: offset, Timestamp: time.UnixMilli(1_767_000_000_000 + offset),
		Key: fmt.Append(nil, "key ", offset), Value: fmt.Append(nil, "order ", partition, offset),
		Headers: []kgo.RecordHeader{{Key: "source", Value: []byte{0xff, byte(offset)}}, {Key: "null"}},
	}
	switch offset % 3 {
	case 1:
		r.Key = nil
	case 2:
		r.Value = nil
	}
	return r
}

func describeOrder(r *kgo.Record) string {
	return fmt.Sprintf("offset %d, time %d, key %#v, value %#v, headers %#v", r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers)
}

// consume requires every record from next on, once and in order, until all partitions have reached end.
func (c ordersClient) consume(next orderOffsets, end int64) orderOffsets {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), kafkaPatience)
	defer cancel()
	for p := range next {
		for next[p] < end {
			fetches := c.PollFetches(ctx)
			for _, failed := range fetches.Errors() {
				// The client reports a coordinator that is down, and then joins again by itself.
				if _, session := errors.AsType[*kgo.ErrGroupSession](failed.Err); !session || !transient(failed.Err) {
					c.t.Fatalf("consumed up to %v of %d: %v", next, end, failed.Err)
				}
			}
			for _, r := range fetches.Records() {
				if got, want := describeOrder(r), describeOrder(orderAt(r.Partition, next[r.Partition])); got != want {
					c.t.Fatalf("partition %d:\ngot  %s\nwant %s", r.Partition, got, want)
				}
				next[r.Partition]++
			}
		}
	}
	return next
}

// transient reports whether a moving shard or a restarting writer explains an error.
func transient(err error) bool {
	_, network := errors.AsType[*net.OpError](err)
	return network || kerr.IsRetriable(err) || kgo.IsRetryableBrokerErr(err) || errors.Is(err, io.EOF)
}

// retry repeats a request after transient errors.
func (c ordersClient) retry(request func() error) (err error) {
	c.t.Helper()
	eventually(c.t, "a Kafka request gets a final response", func() bool {
		err = request()
		return !transient(err)
	})
	return err
}

// committed returns the group's offsets by partition. It has only one topic.
func (c ordersClient) committed() map[int32]int64 {
	c.t.Helper()
	var resp *kmsg.OffsetFetchResponse
	stopOnError(c.t, c.retry(func() (err error) {
		if resp, err = (&kmsg.OffsetFetchRequest{Group: billingGroup}).RequestWith(c.t.Context(), c); err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	}))
	offsets := map[int32]int64{}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			offsets[p.Partition] = p.Offset
		}
	}
	return offsets
}

func (c ordersClient) wantCommitted(want orderOffsets) {
	c.t.Helper()
	var got orderOffsets
	for partition, offset := range c.committed() {
		got[partition] = offset
	}
	if got != want {
		c.t.Errorf("committed offsets %v, want %v", got, want)
	}
}

// ordersPerBatch is the size of the batches of sendBatch.
const ordersPerBatch = 3

// sendBatch sends the first seed an idempotent producer's batch that starts at a sequence, and
// returns its offset. Unlike Produce, it can repeat a batch that another process sent.
func (c ordersClient) sendBatch(producer int64, partition, sequence int32) (offset int64, err error) {
	c.t.Helper()
	req := &kmsg.ProduceRequest{Acks: -1, Topics: []kmsg.ProduceRequestTopic{{
		Topic:      ordersTopic,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: encodeOrders(producer, partition, sequence)}},
	}}}
	err = c.retry(func() error {
		// From version 13, Produce names a topic by its ID.
		known, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(ordersTopic)}}}).RequestWith(c.t.Context(), c.SeedBrokers()[0])
		stopOnError(c.t, err)
		req.Topics[0].TopicID = known.Topics[0].TopicID
		resp, err := req.RequestWith(c.t.Context(), c.SeedBrokers()[0])
		stopOnError(c.t, err)
		result := resp.Topics[0].Partitions[0]
		offset = result.BaseOffset
		return kerr.ErrorForCode(result.ErrorCode)
	})
	return offset, err
}

// wantBatches sends a batch to each partition, and requires its offset to equal its sequence.
func (c ordersClient) wantBatches(producer int64, sequence int32) {
	c.t.Helper()
	c.wantBatchesAt(producer, sequence, int64(sequence))
}

func (c ordersClient) wantBatchesAt(producer int64, sequence int32, want int64) {
	c.t.Helper()
	for p := range int32(ordersPartitions) {
		if offset, err := c.sendBatch(producer, p, sequence); err != nil || offset != want {
			c.t.Fatalf("partition %d, sequence %d: offset %d: %v", p, sequence, offset, err)
		}
	}
}

func encodeOrders(producer int64, partition, sequence int32) []byte {
	first := orderAt(partition, int64(sequence)).Timestamp.UnixMilli()
	batch := kmsg.RecordBatch{
		Magic: 2, ProducerID: producer, FirstSequence: sequence, NumRecords: ordersPerBatch, LastOffsetDelta: ordersPerBatch - 1,
		FirstTimestamp: first, MaxTimestamp: first + ordersPerBatch - 1,
	}
	for i := range int32(ordersPerBatch) {
		order := orderAt(partition, int64(sequence+i))
		r := kmsg.Record{OffsetDelta: i, TimestampDelta: i, Key: order.Key, Value: order.Value}
		for _, h := range order.Headers {
			r.Headers = append(r.Headers, kmsg.Header(h))
		}
		r.Length = int32(len(r.AppendTo(nil)) - 1) // without the length itself
		batch.Records = r.AppendTo(batch.Records)
	}
	const lengthAt, checksumAt = 8, 17 // each covers the bytes after it
	b := batch.AppendTo(nil)
	binary.BigEndian.PutUint32(b[lengthAt:], uint32(len(b[lengthAt+4:])))
	binary.BigEndian.PutUint32(b[checksumAt:], crc32.Checksum(b[checksumAt+4:], crc32.MakeTable(crc32.Castagnoli)))
	return b
}
