package kafka

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/topics"
)

// maxDescribedPartitions is Kafka's default for max.request.partition.size.limit.
const maxDescribedPartitions = 2000

// describeTopicPartitions returns a page of what metadata reports, ordered by name.
func (c *call) describeTopicPartitions(ctx context.Context, req *kmsg.DescribeTopicPartitionsRequest) *kmsg.DescribeTopicPartitionsResponse {
	resp := kmsg.NewPtrDescribeTopicPartitionsResponse()
	q := topics.MetadataQuery{All: len(req.Topics) == 0, Connected: c.conn.age.Accepted()}
	for _, t := range req.Topics {
		q.Topics = append(q.Topics, t.Topic)
	}
	slices.Sort(q.Topics)
	q.Topics = slices.Compact(q.Topics)
	from, valid := pageStart(req.Cursor, q)
	if !valid {
		for _, name := range q.Topics {
			out := kmsg.NewDescribeTopicPartitionsResponseTopic()
			out.Topic, out.ErrorCode = &name, codeInvalidRequest
			resp.Topics = append(resp.Topics, out)
		}
		return resp
	}
	m, err := c.listenerMetadata(ctx, q)
	if err == nil {
		err = c.reserveListing(ctx, m.Topics)
	}
	if err != nil { // the response has no code for this
		c.conn.closeNow(&closeError{closedInternal, fmt.Errorf("describe topics: %w", err)})
		return resp
	}
	lists, left := newReplicaLists(m), min(max(req.ResponsePartitionLimit, 1), maxDescribedPartitions)
	for _, t := range m.Topics {
		if t.Name < from.Topic {
			continue
		}
		if left == 0 && !broker.IsDenied(t.Err) { // as in Kafka, refusals are also listed after the page is full
			if resp.NextCursor == nil {
				resp.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: t.Name}
			}
			continue
		}
		first, count := int32(0), int32(len(t.Leaders))
		if t.Name == from.Topic {
			first = min(from.Index, count)
		}
		end := min(first+left, count)
		resp.Topics = append(resp.Topics, c.describePage(t, lists, first, end))
		if end < count {
			resp.NextCursor = &kmsg.DescribeTopicPartitionsResponseNextCursor{Topic: t.Name, Partition: end}
		}
		left -= end - first
	}
	return resp
}

func pageStart(cursor *kmsg.DescribeTopicPartitionsRequestCursor, q topics.MetadataQuery) (_ topics.Partition, valid bool) {
	if cursor == nil {
		return topics.Partition{}, true
	}
	requested := q.All || slices.Contains(q.Topics, cursor.Topic)
	return topics.Partition{Topic: cursor.Topic, Index: cursor.Partition}, requested && cursor.Partition >= 0
}

// describePage follows Kafka, which has no error code here for a partition without a leader.
func (c *call) describePage(t topics.TopicLeaders, lists replicaLists, first, end int32) kmsg.DescribeTopicPartitionsResponseTopic {
	out := kmsg.DescribeTopicPartitionsResponseTopic{Topic: &t.Name, TopicID: t.ID, ErrorCode: metadataCode(t.Err), AuthorizedOperations: c.authorizedForTopic(true, t)}
	for i := first; i < end; i++ {
		p := lists.describe(t, i)
		out.Partitions = append(out.Partitions, kmsg.DescribeTopicPartitionsResponseTopicPartition{
			Partition: i, LeaderID: p.Leader, LeaderEpoch: p.LeaderEpoch, Replicas: p.Replicas, ISR: p.ISR,
			EligibleLeaderReplicas: []int32{}, LastKnownELR: []int32{},
		})
	}
	return out
}
