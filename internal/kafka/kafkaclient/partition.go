package kafkaclient

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The special timestamps and the isolation levels of Kafka's protocol.
const (
	Latest, Earliest               int64 = -1, -2
	ReadUncommitted, ReadCommitted int8  = 0, 1
)

var ErrEmptyResponse = errors.New("the broker returned nothing")

type PartitionID struct {
	Topic string
	Index int32
}

func (p PartitionID) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Index) }

// withLeader looks up the leader again before each retry.
func (c *Cluster) withLeader(ctx context.Context, p PartitionID, what string, request func(context.Context, *kgo.Broker) error) error {
	leader, current := c.leader(p)
	return c.Retry(ctx, what+" of "+p.String(), func(ctx context.Context) error {
		if !current {
			if _, err := c.Metadata(ctx, kmsg.MetadataRequestTopic{Topic: &p.Topic}); err != nil {
				return err
			}
			if leader, current = c.leader(p); !current {
				return kerr.LeaderNotAvailable
			}
		}
		current = false
		return request(ctx, c.Client.Broker(int(leader)))
	})
}

func (c *Cluster) leader(p PartitionID) (broker int32, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	broker, ok = c.known[p.Topic].Leaders[p.Index]
	return broker, ok && broker >= 0
}

// Offset returns the result of ListOffsets.
func (c *Cluster) Offset(ctx context.Context, p PartitionID, timestamp int64, isolation int8) (offset int64, err error) {
	wanted := kmsg.NewListOffsetsRequestTopicPartition()
	wanted.Partition, wanted.Timestamp = p.Index, timestamp
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = isolation
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: p.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{wanted}}}
	err = c.withLeader(ctx, p, "listing the offsets", func(ctx context.Context, leader *kgo.Broker) error {
		resp, err := req.RequestWith(ctx, leader)
		if err != nil {
			return err
		}
		if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
			return ErrEmptyResponse
		}
		got := resp.Topics[0].Partitions[0]
		if offset = got.Offset; got.ErrorCode == 0 && timestamp < 0 && offset < 0 {
			return kerr.OffsetNotAvailable
		}
		return kerr.ErrorForCode(got.ErrorCode)
	})
	return offset, err
}

var decompressor = kgo.DefaultDecompressor()

// Fetch returns committed records, possibly none, and a greater offset at which to continue. It avoids kgo's
// consumer, which does not reveal that it has passed the aborted records or empty batches at the end of a partition.
func (c *Cluster) Fetch(ctx context.Context, p PartitionID, offset int64) (records []*kgo.Record, next int64, err error) {
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = p.Index, offset, 4<<20
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel, req.MinBytes, req.MaxWaitMillis = ReadCommitted, 1, 500
	req.Topics = []kmsg.FetchRequestTopic{{Topic: p.Topic, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	err = c.withLeader(ctx, p, fmt.Sprint("fetching offset ", offset), func(ctx context.Context, leader *kgo.Broker) error {
		resp, err := req.RequestWith(ctx, leader)
		if err == nil {
			records, next, err = decodeFetch(resp, offset)
		}
		return err
	})
	return records, next, err
}

// decodeFetch never takes an empty response for the end, because a slow or throttled read looks the same.
func decodeFetch(resp *kmsg.FetchResponse, offset int64) ([]*kgo.Record, int64, error) {
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, offset, err
	}
	if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return nil, offset, ErrEmptyResponse
	}
	opts := kgo.ProcessFetchPartitionOpts{Offset: offset, IsolationLevel: kgo.ReadCommitted()}
	got, next := kgo.ProcessFetchPartition(opts, &resp.Topics[0].Partitions[0], decompressor, nil)
	if got.Err == nil && next <= offset {
		return nil, offset, ErrEmptyResponse
	}
	return got.Records, next, got.Err
}
