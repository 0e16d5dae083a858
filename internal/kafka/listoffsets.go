package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
)

func (c *call) listOffsets(ctx context.Context, req *kmsg.ListOffsetsRequest) *kmsg.ListOffsetsResponse {
	ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
	defer cancel()
	resp := kmsg.NewPtrListOffsetsResponse()
	for _, t := range req.Topics {
		out := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			part := kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, Offset: -1, Timestamp: -1, LeaderEpoch: -1}
			if p.Timestamp < broker.Earliest { // the special timestamps of later versions
				part.ErrorCode = codeUnsupportedVersion
			} else if offset, at, err := c.session.ListOffset(ctx, broker.Partition{Topic: t.Topic, Index: p.Partition}, p.Timestamp); err != nil {
				part.ErrorCode = c.conn.server.report(kmsg.ListOffsets, t.Topic, readCode(err), err)
			} else {
				part.Offset, part.Timestamp = offset, at
			}
			out.Partitions = append(out.Partitions, part)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}
