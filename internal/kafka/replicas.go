package kafka

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// replicaLists has, for each leader and for NoLeader, the list whose start a partition reports as its replicas.
//
// Only the leader serves a partition, but the assignors of Java and librdkafka consider it local in the
// zone of every replica. So a list has only brokers of the leader's zone, and repeats them if there are too
// few. Invented IDs would not do: Kafka Streams ignores all racks if one replica has none, and franz-go
// sends DescribeLogDirs to every replica.
type replicaLists map[int32][]int32

func newReplicaLists(m topics.Metadata) replicaLists {
	byZone := map[string][]int32{}
	for _, b := range m.Brokers {
		byZone[b.Rack] = append(byZone[b.Rack], b.ID)
	}
	// The factor must also read back during a failover.
	lists := replicaLists{topics.NoLeader: slices.Repeat([]int32{m.Controller}, topics.MaxReplicas)}
	for _, ids := range byZone {
		ring := slices.Repeat(ids, 2+topics.MaxReplicas/len(ids))
		for i, leader := range ids {
			lists[leader] = ring[i:]
		}
	}
	if len(m.Brokers) > 0 { // all writers agree on this one, and consumers rebalance whenever a rack changes
		lists[topics.NoLeader] = lists[m.Brokers[0].ID]
	}
	return lists
}

// of keeps a partition's list during a failover if its broker is a shard, which is still listed then.
func (l replicaLists) of(t topics.TopicLeaders, index int32) []int32 {
	if t.Shards != nil {
		if list, ok := l[int32(t.Shards[index])]; ok {
			return list
		}
	}
	return l[t.Leaders[index]]
}

// describe reports every replica as in sync while the partition has a leader.
func (l replicaLists) describe(t topics.TopicLeaders, index int32) kmsg.MetadataResponseTopicPartition {
	leader := t.Leaders[index]
	p := kmsg.MetadataResponseTopicPartition{Partition: index, Leader: leader, LeaderEpoch: -1, Replicas: l.of(t, index)[:t.Factors.Of(index)]}
	if leader == topics.NoLeader {
		p.ErrorCode = codeLeaderNotAvailable
		return p
	}
	p.ISR = p.Replicas
	return p
}

// followerBytes is what the replicas after the first add to both lists of a topic's partitions.
func followerBytes(t topics.TopicLeaders) (n int) {
	for i := range t.Leaders {
		n += 2 * 4 * (t.Factors.Of(int32(i)) - 1)
	}
	return n
}

// alterReassignments takes only the number of replicas from each list. A partition's shard decides its leader.
func (c *call) alterReassignments(ctx context.Context, req *kmsg.AlterPartitionAssignmentsRequest) *kmsg.AlterPartitionAssignmentsResponse {
	resp := kmsg.NewPtrAlterPartitionAssignmentsResponse()
	resp.AllowReplicationFactorChange = req.Version == 0 || req.AllowReplicationFactorChange
	if err := c.session.RequireACL(acl.Alter, wholeCluster); broker.IsDenied(err) { // each partition gets the error too
		resp.ErrorCode, resp.ErrorMessage, resp.AllowReplicationFactorChange = errorCode(err), c.errorMessage(err), true
	}
	for _, t := range req.Topics {
		r := topics.Reassignment{Name: t.Topic, Factors: map[int32]int{}, Fixed: !resp.AllowReplicationFactorChange}
		for _, p := range t.Partitions {
			r.Factors[p.Partition] = 0 // is refused, but only after the rights and the partition were checked
			if checkReplicas(p.Replicas) == nil {
				r.Factors[p.Partition] = len(p.Replicas)
			}
		}
		refused, topicErr := c.topics().Reassign(ctx, r)
		out := kmsg.AlterPartitionAssignmentsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			err := cmp.Or(topicErr, refused[p.Partition])
			if errors.Is(err, topics.ErrReplicas) {
				err = cmp.Or(checkReplicas(p.Replicas), err)
			}
			out.Partitions = append(out.Partitions, kmsg.AlterPartitionAssignmentsResponseTopicPartition{
				Partition: p.Partition, ErrorCode: existingTopicCode(err), ErrorMessage: c.errorMessage(err),
			})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// checkReplicas accepts repeated brokers, because tools extend the list that they have read.
func checkReplicas(ids []int32) error {
	if ids == nil {
		return refuse(codeNoReassignmentInProgress, "there is no reassignment to cancel, because each completes at once")
	}
	if len(ids) == 0 || slices.Min(ids) < 0 {
		return refuse(codeInvalidReplicaAssignment, "the list of replicas is empty or has a negative ID; list at least one broker")
	}
	return nil
}

// listReassignments lists none, because each completes within its request.
func (c *call) listReassignments(_ context.Context, req *kmsg.ListPartitionReassignmentsRequest) *kmsg.ListPartitionReassignmentsResponse {
	err := c.session.Allow(acl.Describe, wholeCluster)
	resp := &kmsg.ListPartitionReassignmentsResponse{ErrorCode: clusterCode(err), ErrorMessage: c.errorMessage(err)}
	if !broker.IsDenied(err) {
		return resp
	}
	for _, t := range req.Topics { // Kafka's refusal repeats the request
		out := kmsg.ListPartitionReassignmentsResponseTopic{Topic: t.Topic}
		for _, index := range t.Partitions {
			out.Partitions = append(out.Partitions, kmsg.ListPartitionReassignmentsResponseTopicPartition{Partition: index})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}
