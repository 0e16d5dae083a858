package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
)

func (c *call) deleteTopics(ctx context.Context, req *kmsg.DeleteTopicsRequest) *kmsg.DeleteTopicsResponse {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout(req.TimeoutMillis))
	defer cancel()
	resp := kmsg.NewPtrDeleteTopicsResponse()
	for _, name := range req.TopicNames {
		err := c.session.DeleteTopic(ctx, name)
		out := kmsg.DeleteTopicsResponseTopic{Topic: &name, ErrorCode: errorCode(err), ErrorMessage: errorMessage(err)}
		if errors.Is(err, broker.ErrTopicDeleting) { // as in Kafka, the deletion continues
			out.ErrorCode = codeRequestTimedOut
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}
