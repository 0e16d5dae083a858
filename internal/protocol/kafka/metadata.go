package kafka

import (
	"context"
	"encoding/base64"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/service/topics"
)

func (c *call) metadata(ctx context.Context, req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	q := topics.MetadataQuery{
		All:    req.Topics == nil || req.Version == 0 && len(req.Topics) == 0,
		Create: req.Version < 4 || req.AllowAutoTopicCreation,
	}
	for _, t := range req.Topics {
		q.Topics = append(q.Topics, nullAsEmpty(t.Topic))
	}
	q.Topics = distinct(q.Topics, itself)
	resp := kmsg.NewPtrMetadataResponse()
	m, err := c.topics().Metadata(ctx, q)
	size := 0
	for _, t := range m.Topics {
		size += (1+len(t.Leaders))*listedBytes + len(t.Name)*listedCopies
	}
	if err == nil && size > smallResponseBytes { // m is a small fraction of that, so it can wait
		c.held, err = c.conn.server.memory.responses.reserve(ctx, int64(size))
	}
	if err != nil {
		// The response has no code for this, and an empty one would make the client forget every broker.
		c.conn.closeNow(&closeError{closedInternal, fmt.Errorf("list brokers and topics: %w", err)})
		return resp
	}
	deployment := c.conn.server.stack.Broker.Deployment()
	resp.ClusterID, resp.ControllerID = new(base64.RawURLEncoding.EncodeToString(deployment[:])), m.Controller
	for _, b := range m.Brokers {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: b.ID, Host: b.Host, Port: b.Port})
	}
	resp.AuthorizedOperations = c.authorized(req.IncludeClusterAuthorizedOperations, clusterOperations, nil)
	for _, t := range m.Topics {
		out := kmsg.NewMetadataResponseTopic()
		out.AuthorizedOperations = c.authorized(req.IncludeTopicAuthorizedOperations, topicOperations, t.Err)
		out.Topic, out.ErrorCode = &t.Name, metadataCode(t.Err)
		for i, leader := range t.Leaders {
			p := kmsg.MetadataResponseTopicPartition{Partition: int32(i), Leader: leader, LeaderEpoch: -1, ErrorCode: codeLeaderNotAvailable}
			if leader != topics.NoLeader {
				p.ErrorCode, p.Replicas = codeNone, []int32{leader}
				p.ISR = p.Replicas
			}
			out.Partitions = append(out.Partitions, p)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}
