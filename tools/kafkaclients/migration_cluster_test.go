package kafkaclients

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/harness/child"
)

type topicPartition struct {
	topic string
	index int32
}

// migrationCluster is Kafka or Strandline, as the applications use it.
type migrationCluster struct {
	endpoint
	t      *testing.T
	client *kgo.Client
}

func newMigrationCluster(t *testing.T, e endpoint) migrationCluster {
	c := migrationCluster{endpoint: e, t: t}
	c.client = c.open()
	return c
}

func (c migrationCluster) open(options ...kgo.Opt) *kgo.Client {
	return openFranz(c.t, c.endpoint, append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(4<<20),
		kgo.MetadataMinAge(100*time.Millisecond), kgo.UnknownTopicRetries(-1), kgo.RequestTimeoutOverhead(patience))...)
}

// superuserFile writes client properties, and returns their path.
func (c migrationCluster) superuserFile() string {
	return writeProperties(c.t, job{endpoint: c.endpoint}.javaSettings())
}

func (c migrationCluster) await(what string, check func() error) {
	c.t.Helper()
	must(c.t, child.Poll(c.t.Context(), 2*patience, what, func() (bool, error) {
		err := check()
		if err != nil {
			child.Pause(c.t.Context(), 300*time.Millisecond)
		}
		return err == nil, err
	}))
}

// create takes configs as NAME=VALUE, and waits for the partitions' leaders.
func (c migrationCluster) create(name string, partitions int32, configs ...string) {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: partitions, ReplicationFactor: 1}
	for _, config := range configs {
		name, value, _ := strings.Cut(config, "=")
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	resp, err := (&kmsg.CreateTopicsRequest{TimeoutMillis: int32(patience.Milliseconds()), Topics: []kmsg.CreateTopicsRequestTopic{topic}}).RequestWith(deadline(c.t), c.client)
	must(c.t, err)
	must(c.t, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	for i := range partitions {
		c.end(topicPartition{name, i})
	}
}

func (c migrationCluster) configure(topic, name, value string) {
	resp, err := setting(topic, name, value).RequestWith(deadline(c.t), c.client)
	must(c.t, err)
	must(c.t, kerr.ErrorForCode(resp.Resources[0].ErrorCode))
}

func (c migrationCluster) awaitConfig(topic, name, want string) {
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{name}}}}
	c.await(topic+" has "+name+"="+want, func() error {
		resp, err := req.RequestWith(deadline(c.t), c.client)
		if err == nil && (len(resp.Resources[0].Configs) != 1 || *resp.Resources[0].Configs[0].Value != want) {
			err = errors.New("it has another value")
		}
		return err
	})
}

func (c migrationCluster) trim(p topicPartition, offset int64) {
	topic := kmsg.DeleteRecordsRequestTopic{Topic: p.topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: p.index, Offset: offset}}}
	resp, err := (&kmsg.DeleteRecordsRequest{TimeoutMillis: int32(patience.Milliseconds()), Topics: []kmsg.DeleteRecordsRequestTopic{topic}}).RequestWith(deadline(c.t), c.client)
	must(c.t, err)
	must(c.t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

func (c migrationCluster) delete(topic string) {
	resp, err := (&kmsg.DeleteTopicsRequest{TimeoutMillis: int32(patience.Milliseconds()), Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &topic}}}).RequestWith(deadline(c.t), c.client)
	must(c.t, err)
	must(c.t, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	c.client.PurgeTopicsFromClient(topic)
}

// add makes p the last partition of its topic.
func (c migrationCluster) add(p topicPartition) {
	topic := kmsg.CreatePartitionsRequestTopic{Topic: p.topic, Count: p.index + 1}
	resp, err := (&kmsg.CreatePartitionsRequest{TimeoutMillis: int32(patience.Milliseconds()), Topics: []kmsg.CreatePartitionsRequestTopic{topic}}).RequestWith(deadline(c.t), c.client)
	must(c.t, err)
	must(c.t, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	c.end(p)
}

// partitions lists those of some topics, or of all but Kafka's own.
func (c migrationCluster) partitions(topics ...string) (all []topicPartition) {
	resp, err := kmsg.NewPtrMetadataRequest().RequestWith(deadline(c.t), c.client)
	must(c.t, err)
	for _, topic := range resp.Topics {
		wanted := len(topics) == 0 || slices.Contains(topics, *topic.Topic)
		if topic.IsInternal || !wanted {
			continue
		}
		for _, p := range topic.Partitions {
			all = append(all, topicPartition{*topic.Topic, p.Partition})
		}
	}
	return all
}

func (c migrationCluster) start(p topicPartition) int64 { return c.offset(p, -2) }
func (c migrationCluster) end(p topicPartition) int64   { return c.offset(p, -1) }

// offset waits until the partition exists.
func (c migrationCluster) offset(p topicPartition, timestamp int64) (offset int64) {
	c.await(fmt.Sprint("the offsets of ", p), func() error {
		resp, err := listOne(7, p.topic, p.index, timestamp).RequestWith(deadline(c.t), c.client)
		if err != nil {
			return err
		}
		offset = resp.Topics[0].Partitions[0].Offset
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
	return offset
}

// read returns the committed records of a partition.
func (c migrationCluster) read(p topicPartition) (records []*kgo.Record) {
	end := c.end(p)
	reader := c.open(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{p.topic: {p.index: kgo.NewOffset().AtStart()}}),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.FetchMaxWait(100*time.Millisecond), kgo.DisableFetchSessions(), kgo.DisableClientMetrics())
	defer reader.Close()
	for next := c.start(p); next < end; {
		fetches := reader.PollFetches(deadline(c.t))
		must(c.t, fetches.Err())
		for r := range fetches.RecordsAll() {
			if next = r.Offset + 1; !r.Attrs.IsControl() {
				records = append(records, r)
			}
		}
	}
	return records
}

func (c migrationCluster) commit(group string, p topicPartition, offset int64) {
	topic := kmsg.OffsetCommitRequestTopic{
		Topic: p.topic, TopicID: franz{}.topicID(c.t, job{endpoint: c.endpoint, Topic: p.topic}),
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: p.index, Offset: offset, LeaderEpoch: -1}},
	}
	c.await("commit for "+group, func() error {
		resp, err := (&kmsg.OffsetCommitRequest{Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{topic}}).RequestWith(deadline(c.t), c.client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
}

// committed waits until the group has an offset in the partition.
func (c migrationCluster) committed(group string, p topicPartition) (offset int64) {
	c.await(fmt.Sprint("the offset of ", group, " in ", p), func() error {
		resp, err := (&kmsg.OffsetFetchRequest{Group: group, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: p.topic, Partitions: []int32{p.index}}}}).RequestWith(deadline(c.t), c.client)
		if err != nil || len(resp.Topics) == 0 || resp.Topics[0].Partitions[0].Offset < 0 {
			return errors.Join(err, errors.New("it has none"))
		}
		offset = resp.Topics[0].Partitions[0].Offset
		return nil
	})
	return offset
}
