//go:build unix

package cluster

import (
	"context"
	byteorder "encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/klauspost/crc32"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/child"
)

// committer is a transactional producer that keeps its first epoch. Like Kafka's Java client, it
// repeats a request after a network error or a retriable code. Any other code ends the run.
// franz-go's own producer abandons a commit when it reaches no broker, and then raises its epoch.
type committer struct {
	*run
	conn     *kgo.Client
	name     string
	producer int64
	epoch    int16
	sequence [transactorPartitions]int32
}

func (r *run) newCommitter(name string) *committer {
	c := &committer{run: r, name: name}
	c.conn, _ = r.kafkaClient(name)
	// The timeout outlasts every fault, so that no fencing is the producer's own.
	const timeout = 10 * time.Minute
	c.request("starts", func(ctx context.Context) error {
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMillis = &name, int32(timeout.Milliseconds())
		resp, err := req.RequestWith(ctx, c.conn)
		if err != nil {
			return err
		}
		c.producer, c.epoch = resp.ProducerID, resp.ProducerEpoch
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	return c
}

func (c *committer) request(what string, send func(context.Context) error) {
	c.until(c.name+" "+what, func() (bool, error) {
		err := send(c.ctx)
		if code, ok := errors.AsType[*kerr.Error](err); ok && !code.Retriable {
			return false, child.FatalError{Cause: fmt.Errorf("%s %s: %w", c.name, what, err)}
		}
		return err == nil, err
	})
}

// write adds a partition to the transaction, and produces one record.
func (c *committer) write(partition int32, value string) {
	c.request("adds a partition", func(ctx context.Context) error {
		req := &kmsg.AddPartitionsToTxnRequest{
			TransactionalID: c.name, ProducerID: c.producer, ProducerEpoch: c.epoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: transactorTopic, Partitions: []int32{partition}}},
		}
		resp, err := req.RequestWith(ctx, c.conn)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
	batch := c.encode(c.sequence[partition], value)
	c.request("produces "+value, func(ctx context.Context) error { return c.sendBatch(ctx, partition, batch) })
	c.sequence[partition]++
}

func (c *committer) sendBatch(ctx context.Context, partition int32, batch []byte) error {
	metadata, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new(transactorTopic)}}}).RequestWith(ctx, c.conn)
	if err != nil {
		return err
	}
	t := metadata.Topics[0]
	if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
		return err
	}
	req := &kmsg.ProduceRequest{TransactionID: &c.name, Acks: -1, Topics: []kmsg.ProduceRequestTopic{{
		Topic: transactorTopic, TopicID: t.TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}},
	}}}
	resp, err := req.RequestWith(ctx, c.conn.Broker(int(t.Partitions[partition].Leader)))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// encode returns a batch with one short value.
func (c *committer) encode(sequence int32, value string) []byte {
	const transactional, lengthEnd, checksumEnd = 0x10, 12, 21
	record := kmsg.Record{Value: []byte(value)}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	now := time.Now().UnixMilli()
	data := (&kmsg.RecordBatch{
		Magic: 2, Attributes: transactional, FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: c.producer, ProducerEpoch: c.epoch, FirstSequence: sequence, NumRecords: 1, Records: record.AppendTo(nil),
	}).AppendTo(nil)
	byteorder.BigEndian.PutUint32(data[lengthEnd-4:], uint32(len(data)-lengthEnd))
	byteorder.BigEndian.PutUint32(data[checksumEnd-4:], crc32.Checksum(data[checksumEnd:], crc32.MakeTable(crc32.Castagnoli)))
	return data
}

func (c *committer) end(commit bool) {
	c.request("ends its transaction", func(ctx context.Context) error {
		req := &kmsg.EndTxnRequest{TransactionalID: c.name, ProducerID: c.producer, ProducerEpoch: c.epoch, Commit: commit}
		resp, err := req.RequestWith(ctx, c.conn)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}
