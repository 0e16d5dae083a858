package kafka

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
)

func TestReplicasStayInTheLeadersZone(t *testing.T) {
	t.Parallel()
	for zones, want := range map[[3]string]string{
		{}:              "[[1 2 3] [2 3 1] [3 1 2] [1 2 3]]",
		{"a", "b", "c"}: "[[1 1 1] [2 2 2] [3 3 3] [1 1 1]]",
		{"a", "b", "a"}: "[[1 3 1] [2 2 2] [3 1 3] [1 3 1]]",
	} {
		var m topics.Metadata
		for i, zone := range zones {
			m.Brokers = append(m.Brokers, topic.Endpoint{ID: int32(i + 1), Rack: zone})
		}
		var got [][]int32
		for _, p := range describeLeaders(topics.TopicLeaders{Leaders: []int32{1, 2, 3, topics.NoLeader}, Factors: topics.Factors{3}}, newReplicaLists(m)).Partitions {
			got = append(got, p.Replicas)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("zones %q: got %v, want %s", zones, got, want)
		}
	}
}

// wantFactors checks both requests that list replicas.
func (c *testClient) wantFactors(name string, want ...int) {
	c.t.Helper()
	var replicas, inSync, paged []int
	for _, p := range c.metadata(12, false, name).Topics[0].Partitions {
		replicas, inSync = append(replicas, len(p.Replicas)), append(inSync, len(p.ISR))
	}
	req := &kmsg.DescribeTopicPartitionsRequest{Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: name}}, ResponsePartitionLimit: 2}
	for more := true; more; more = req.Cursor != nil {
		resp := roundTrip[*kmsg.DescribeTopicPartitionsResponse](c, req)
		for _, p := range resp.Topics[0].Partitions {
			paged = append(paged, len(p.Replicas))
		}
		req.Cursor = (*kmsg.DescribeTopicPartitionsRequestCursor)(resp.NextCursor)
	}
	if !slices.Equal(replicas, want) || !slices.Equal(inSync, want) || !slices.Equal(paged, want) {
		c.t.Fatalf("topic %s has %v replicas, %v in sync and %v in pages, want %v", name, replicas, inSync, paged, want)
	}
}

func TestReplicationFactorReadsBack(t *testing.T) {
	t.Parallel()
	c := startServer(t, testOptions{}).dial(t)
	created := c.createAll(
		kmsg.CreateTopicsRequestTopic{Topic: "t", NumPartitions: 1, ReplicationFactor: 3},
		kmsg.CreateTopicsRequestTopic{Topic: "assigned", ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{7, 8}}}},
		kmsg.CreateTopicsRequestTopic{Topic: "huge", NumPartitions: 1, ReplicationFactor: topics.MaxReplicas + 1},
	)
	if created[0].ReplicationFactor != 3 || created[2].ErrorCode != codeInvalidReplicationFactor {
		t.Errorf("%+v", created)
	}
	c.wantFactors("assigned", 2)
	roundTrip[*kmsg.CreatePartitionsResponse](c, &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 3}}})
	c.replaceConfigs("min.insync.replicas", "2")
	c.wantFactors("t", 3, 3, 3)

	for _, step := range []struct {
		version   int16 // version 1 does not allow another factor unless it is asked to
		partition int32
		replicas  []int32
		code      int16
	}{
		{0, 1, []int32{5, 5}, codeNone},
		{0, 0, nil, codeNoReassignmentInProgress},
		{0, 0, []int32{-1}, codeInvalidReplicaAssignment},
		{0, 3, []int32{5}, codeUnknownTopicOrPartition},
		{1, 0, []int32{5}, codeInvalidReplicationFactor},
		{1, 0, []int32{5, 6, 7}, codeNone},
	} {
		got := roundTrip[*kmsg.AlterPartitionAssignmentsResponse](c, &kmsg.AlterPartitionAssignmentsRequest{Version: step.version, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
			{Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: step.partition, Replicas: step.replicas}}},
		}}).Topics[0].Partitions[0]
		if got.ErrorCode != step.code {
			t.Errorf("%+v: got code %d", step, got.ErrorCode)
		}
		c.wantFactors("t", 3, 2, 3)
	}
	if got := roundTrip[*kmsg.ListPartitionReassignmentsResponse](c, &kmsg.ListPartitionReassignmentsRequest{}); got.ErrorCode != codeNone || len(got.Topics) > 0 {
		t.Errorf("%+v", got)
	}
}
