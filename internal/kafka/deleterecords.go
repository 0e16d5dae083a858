package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
)

func (c *call) deleteRecords(ctx context.Context, req *kmsg.DeleteRecordsRequest) *kmsg.DeleteRecordsResponse {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout(req.TimeoutMillis))
	defer cancel()
	resp := kmsg.NewPtrDeleteRecordsResponse()
	for _, t := range req.Topics {
		out := kmsg.DeleteRecordsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			start, err := c.session.DeleteRecords(ctx, broker.Partition{Topic: t.Topic, Index: p.Partition}, p.Offset)
			if err != nil {
				start = -1
			}
			code := c.conn.server.report(kmsg.DeleteRecords, t.Topic, errorCode(err), err)
			out.Partitions = append(out.Partitions, kmsg.DeleteRecordsResponseTopicPartition{Partition: p.Partition, LowWatermark: start, ErrorCode: code})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}
