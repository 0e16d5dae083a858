package kafkaclients

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (s *session) reassign(version int16, topic string, partition int32, replicas []int32) {
	s.send(&kmsg.AlterPartitionAssignmentsRequest{Version: version, TimeoutMillis: waitMillis, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
		{Topic: s.prefix + topic, Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: partition, Replicas: replicas}}},
	}})
}

func reassignments(s *session) {
	for version := range int16(2) {
		for _, replicas := range [][]int32{nil, {s.broker.id}, {-1}} {
			s.reassign(version, "a", 0, replicas)
			s.reassign(version, "a", 9, replicas)
			s.reassign(version, "not valid", 0, replicas)
		}
	}
	s.reassign(0, "a", 0, []int32{})
	s.send(&kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: waitMillis})
	s.send(&kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: waitMillis, Topics: []kmsg.ListPartitionReassignmentsRequestTopic{
		{Topic: s.prefix + "a", Partitions: []int32{0, 9}}, {Topic: s.prefix + "b", Partitions: []int32{0}},
	}})
}

func pagesOfPartitions(s *session) {
	s.create("a", 3)
	s.create("c", 2)
	req := &kmsg.DescribeTopicPartitionsRequest{}
	for _, name := range []string{"c", "a", "b", "a", "not valid"} {
		req.Topics = append(req.Topics, kmsg.DescribeTopicPartitionsRequestTopic{Topic: s.prefix + name})
	}
	for _, req.ResponsePartitionLimit = range []int32{0, 2, 3, 2000} {
		for more := true; more; more = req.Cursor != nil {
			req.Cursor = (*kmsg.DescribeTopicPartitionsRequestCursor)(s.send(req).(*kmsg.DescribeTopicPartitionsResponse).NextCursor)
		}
	}
	req.Topics = req.Topics[:2]
	for _, req.Cursor = range []*kmsg.DescribeTopicPartitionsRequestCursor{{Topic: s.prefix + "a", Partition: 9}, {Topic: s.prefix + "a", Partition: -1}, {Topic: "other"}} {
		s.send(req)
	}
}

func (s *session) alterDefaults(op kmsg.IncrementalAlterConfigOp, dryRun bool, pairs ...string) {
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker}
	for _, pair := range pairs {
		name, text, _ := strings.Cut(pair, "=")
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Op: op, Value: &text})
	}
	s.ask(&kmsg.IncrementalAlterConfigsRequest{ValidateOnly: dryRun, Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}})
	if !dryRun {
		s.settle()
	}
}

// clusterDefaults changes every topic, so no other script may run at the same time.
func clusterDefaults(s *session) {
	describe := func(brokerConfigs ...string) {
		s.send(&kmsg.DescribeConfigsRequest{Version: 4, IncludeSynonyms: true, Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeBroker},
			{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(s.broker.id), ConfigNames: brokerConfigs},
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: s.prefix + "a"},
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: s.prefix + "b"},
		}})
	}
	const set = kmsg.IncrementalAlterConfigOpSet
	for _, pair := range []string{"log.retention.hours=5", "num.partitions=3", "message.max.bytes=x", "log.retention.ms=0", "log.retention.ms=-5", "log.cleanup.policy=never"} {
		s.alterDefaults(set, true, pair)
	}
	s.alterDefaults(kmsg.IncrementalAlterConfigOpAppend, true, "message.max.bytes=1")
	s.alterDefaults(kmsg.IncrementalAlterConfigOpDelete, true, "unheard.of")

	large := single(strings.Repeat("v", 1_100_000))
	s.put(large)
	s.alterDefaults(set, false, "message.max.bytes=2000000", "log.retention.ms=9000000000000", "log.retention.bytes=9000000000",
		"log.roll.ms=900000000", "log.roll.jitter.ms=5", "log.flush.interval.ms=900000", "log.cleaner.min.compaction.lag.ms=1000")
	s.put(large)
	s.create("b", 1, kmsg.CreateTopicsRequestTopicConfig{Name: "max.message.bytes", Value: new("500")}, kmsg.CreateTopicsRequestTopicConfig{Name: "retention.ms", Value: new("-1")})
	s.alterDefaults(set, false, "log.cleaner.min.cleanable.ratio=.25")
	s.alterDefaults(kmsg.IncrementalAlterConfigOpAppend, false, "log.cleanup.policy=compact")
	s.alterDefaults(kmsg.IncrementalAlterConfigOpSubtract, false, "log.cleanup.policy=delete")
	describe("message.max.bytes", "log.retention.ms", "log.roll.ms", "log.cleanup.policy", "log.cleaner.min.cleanable.ratio")
	s.put(single("without a key"))

	s.ask(&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "min.insync.replicas", Value: new("1")}}},
	}})
	s.settle()
	describe("message.max.bytes")
	s.put(large, single("without a key"))
}
