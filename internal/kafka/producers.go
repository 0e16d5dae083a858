package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/topics"
)

func (c *call) describeProducers(ctx context.Context, req *kmsg.DescribeProducersRequest) *kmsg.DescribeProducersResponse {
	var partitions []topics.Partition
	places := map[topics.Partition]int{} // a repeated partition takes memory only once it is charged
	for _, t := range req.Topics {
		for _, index := range t.Partitions {
			p := topics.Partition{Topic: t.Topic, Index: index}
			if _, repeated := places[p]; !repeated {
				places[p], partitions = len(partitions), append(partitions, p)
			}
		}
	}
	producers, errs := c.topics().Producers(ctx, partitions)
	resp := kmsg.NewPtrDescribeProducersResponse()
	for _, t := range req.Topics {
		out := kmsg.DescribeProducersResponseTopic{Topic: t.Topic}
		for _, index := range t.Partitions {
			i, part := places[topics.Partition{Topic: t.Topic, Index: index}], kmsg.DescribeProducersResponseTopicPartition{Partition: index}
			err := errs[i]
			if err == nil {
				err = c.charge(len(producers[i]), 0)
			}
			if part.ErrorCode = c.conn.server.report(kmsg.DescribeProducers, t.Topic, readCode(err), err); err == nil {
				part.ActiveProducers = activeProducers(producers[i])
			} else if part.ErrorMessage = c.errorMessage(err); part.ErrorCode == codeKafkaStorageError {
				part.ErrorCode = codeNotLeaderOrFollower // the only code that admin clients retry
			} else if errorCode(err) == codeInvalidTopic {
				part.ErrorCode = codeInvalidTopic
			}
			out.Partitions = append(out.Partitions, part)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func activeProducers(all []topics.ProducerState) (out []kmsg.DescribeProducersResponseTopicPartitionActiveProducer) {
	for _, p := range all {
		coordinatorEpoch := int32(-1)
		if p.Ended {
			coordinatorEpoch = 0
		}
		out = append(out, kmsg.DescribeProducersResponseTopicPartitionActiveProducer{
			ProducerID: p.ID, ProducerEpoch: int32(p.Epoch), LastSequence: p.LastSequence, LastTimestamp: p.LastTime,
			CoordinatorEpoch: coordinatorEpoch, CurrentTxnStartOffset: p.TransactionStart,
		})
	}
	return out
}
