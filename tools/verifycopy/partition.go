package main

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
	latest, earliest               int64 = -1, -2
	readUncommitted, readCommitted int8  = 0, 1
)

var errEmptyResponse = errors.New("the broker returned nothing")

type partitionID struct {
	topic string
	index int32
}

func (p partitionID) String() string { return fmt.Sprintf("%s-%d", p.topic, p.index) }

// partition sends requests to a partition's leader. It fetches without kgo's consumer, which does
// not reveal that it has passed the aborted records or empty batches at the end of a partition.
type partition struct {
	partitionID
	cluster *cluster
}

// withLeader looks up the leader again before each retry.
func (p partition) withLeader(ctx context.Context, what string, request func(context.Context, *kgo.Broker) error) error {
	leaders, stale := p.cluster.topics[p.topic].leaders, false
	return p.cluster.retry(ctx, what+" of "+p.String(), func(ctx context.Context) error {
		if stale {
			topics, err := p.cluster.metadata(ctx, kmsg.MetadataRequestTopic{Topic: &p.topic})
			if err != nil {
				return err
			}
			leaders[p.index] = topics[p.topic].leaders[p.index]
		}
		stale = true
		if leaders[p.index] < 0 {
			return kerr.LeaderNotAvailable
		}
		return request(ctx, p.cluster.client.Broker(int(leaders[p.index])))
	})
}

func (p partition) offset(ctx context.Context, timestamp int64, isolation int8) (offset int64, err error) {
	wanted := kmsg.NewListOffsetsRequestTopicPartition()
	wanted.Partition, wanted.Timestamp = p.index, timestamp
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = isolation
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: p.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{wanted}}}
	err = p.withLeader(ctx, "listing the offsets", func(ctx context.Context, leader *kgo.Broker) error {
		resp, err := req.RequestWith(ctx, leader)
		if err != nil {
			return err
		}
		if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
			return errEmptyResponse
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

func (p partition) fetch(ctx context.Context, offset int64) (records []*kgo.Record, next int64, err error) {
	wanted := kmsg.NewFetchRequestTopicPartition()
	wanted.Partition, wanted.FetchOffset, wanted.PartitionMaxBytes = p.index, offset, 4<<20
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel, req.MinBytes, req.MaxWaitMillis = readCommitted, 1, 500
	req.Topics = []kmsg.FetchRequestTopic{{Topic: p.topic, Partitions: []kmsg.FetchRequestTopicPartition{wanted}}}
	err = p.withLeader(ctx, fmt.Sprint("fetching offset ", offset), func(ctx context.Context, leader *kgo.Broker) error {
		resp, err := req.RequestWith(ctx, leader)
		if err == nil {
			records, next, err = decodeFetch(resp, offset)
		}
		return err
	})
	switch {
	case errors.Is(err, kerr.OffsetOutOfRange):
		err = problem("records expired while they were compared; run this again")
	case errors.Is(err, errEmptyResponse):
		err = problemf("%s returns nothing at offset %d; check its log, or write a record if compaction removed the last ones", p.cluster.name, offset)
	}
	return records, next, err
}

// decodeFetch never takes an empty response for the end, because a slow or throttled read looks the same.
func decodeFetch(resp *kmsg.FetchResponse, offset int64) ([]*kgo.Record, int64, error) {
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, offset, err
	}
	if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return nil, offset, errEmptyResponse
	}
	opts := kgo.ProcessFetchPartitionOpts{Offset: offset, IsolationLevel: kgo.ReadCommitted()}
	got, next := kgo.ProcessFetchPartition(opts, &resp.Topics[0].Partitions[0], decompressor, nil)
	if got.Err == nil && next <= offset {
		return nil, offset, errEmptyResponse
	}
	return got.Records, next, got.Err
}
