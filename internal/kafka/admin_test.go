package kafka

import (
	"bytes"
	"net"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestMetadata(t *testing.T) {
	t.Parallel()
	s := startServer(t, testOptions{})
	c := s.dial(t)
	m := c.metadata(9, false, "t", "t", "not a name")
	if len(m.Topics) != 2 || m.Topics[0].ErrorCode != codeUnknownTopicOrPartition || m.Topics[1].ErrorCode != codeInvalidTopic {
		t.Errorf("without creation: %+v", m.Topics)
	}
	m = c.metadata(1, false, "t") // old versions always allow creation
	self, p := m.Brokers[0], m.Topics[0].Partitions[0]
	if net.JoinHostPort(self.Host, strconv.Itoa(int(self.Port))) != s.address || p.Leader != self.NodeID || m.ControllerID != self.NodeID || !slices.Equal(p.ISR, []int32{p.Leader}) {
		t.Errorf("%+v", m)
	}
	none := &kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{}}
	if len(c.metadata(0, false).Topics) != 1 || len(c.metadata(9, false).Topics) != 1 || len(roundTrip[*kmsg.MetadataResponse](c, none).Topics) != 0 {
		t.Error("a null list, or an empty one in version 0, must select all topics, and an empty one none")
	}
}

func TestAdministration(t *testing.T) {
	t.Parallel()
	c := startServer(t, testOptions{}).dial(t)
	want := func(what string, got, want int16) {
		t.Helper()
		if got != want {
			t.Errorf("%s: got code %d, want %d", what, got, want)
		}
	}
	create := func(config, value string) kmsg.CreateTopicsResponseTopic {
		return roundTrip[*kmsg.CreateTopicsResponse](c, &kmsg.CreateTopicsRequest{Version: 6, Topics: []kmsg.CreateTopicsRequestTopic{
			{Topic: "t", NumPartitions: 2, ReplicationFactor: 3, Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: config, Value: &value}}},
		}}).Topics[0]
	}
	for config, value := range map[string]string{"cleanup.policy": "never", "segment.bytes": "big"} {
		if got := create(config, value); got.ErrorCode != codeInvalidConfig || !strings.Contains(*got.ErrorMessage, config) {
			t.Errorf("%s: %+v", config, got)
		}
	}
	if got := create("max.message.bytes", "1000"); got.ErrorCode != codeNone || got.NumPartitions != 2 || len(got.Configs) == 0 {
		t.Fatalf("%+v", got)
	}
	exists := create("cleanup.policy", "delete")
	want("create again", exists.ErrorCode, codeTopicAlreadyExists)
	large := produceOf("t", -1, batchOf(nil, kmsg.Record{Value: bytes.Repeat([]byte("v"), 2000)}, kmsg.Record{}))
	want("a large batch", c.produce(large).ErrorCode, codeMessageTooLarge)

	alter := &kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "max.message.bytes", Value: new("5000")}},
	}}}
	want("alter", roundTrip[*kmsg.IncrementalAlterConfigsResponse](c, alter).Resources[0].ErrorCode, codeNone)
	describe := &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", ConfigNames: []string{"max.message.bytes"},
	}}}
	if got := roundTrip[*kmsg.DescribeConfigsResponse](c, describe).Resources[0].Configs; len(got) != 1 || *got[0].Value != "5000" || got[0].Source != kmsg.ConfigSourceDynamicTopicConfig {
		t.Errorf("describe: %+v", got)
	}
	want("the batch after alter", c.produce(large).ErrorCode, codeNone)

	grow := &kmsg.CreatePartitionsRequest{Version: 3, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 3}}}
	want("add partitions", roundTrip[*kmsg.CreatePartitionsResponse](c, grow).Topics[0].ErrorCode, codeNone)
	want("add none", roundTrip[*kmsg.CreatePartitionsResponse](c, grow).Topics[0].ErrorCode, codeInvalidPartitions)

	trim := &kmsg.DeleteRecordsRequest{Version: 2, Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 1}}}}}
	if got := roundTrip[*kmsg.DeleteRecordsResponse](c, trim).Topics[0].Partitions[0]; got.ErrorCode != codeNone || got.LowWatermark != 1 {
		t.Errorf("delete records: %+v", got)
	}
	want("fetch deleted records", c.fetch(fetchOf("t", 0, 0)).ErrorCode, codeOffsetOutOfRange)

	remove := &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"t"}}
	want("delete", roundTrip[*kmsg.DeleteTopicsResponse](c, remove).Topics[0].ErrorCode, codeNone)
	want("delete again", roundTrip[*kmsg.DeleteTopicsResponse](c, remove).Topics[0].ErrorCode, codeUnknownTopicOrPartition)
}
