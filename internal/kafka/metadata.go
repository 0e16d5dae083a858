package kafka

import (
	"context"
	"encoding/base64"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
)

func (c *call) metadata(ctx context.Context, req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	q := broker.MetadataQuery{
		All:    req.Topics == nil || req.Version == 0 && len(req.Topics) == 0,
		Create: req.Version < 4 || req.AllowAutoTopicCreation,
	}
	seen := map[string]bool{} // repeating a name must not multiply the response
	for _, t := range req.Topics {
		if t.Topic != nil && !seen[*t.Topic] {
			seen[*t.Topic], q.Topics = true, append(q.Topics, *t.Topic)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
	defer cancel()
	resp := kmsg.NewPtrMetadataResponse()
	m, err := c.session.Metadata(ctx, q)
	if err != nil {
		// The response has no code for this, and an empty one would make the client forget every broker.
		c.conn.closeNow(&closeError{closedInternal, fmt.Errorf("list brokers and topics: %w", err)})
		return resp
	}
	deployment := c.conn.server.broker.Deployment()
	resp.ClusterID, resp.ControllerID = new(base64.RawURLEncoding.EncodeToString(deployment[:])), m.Controller
	for _, b := range m.Brokers {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: b.ID, Host: b.Host, Port: b.Port})
	}
	for _, t := range m.Topics {
		out := kmsg.NewMetadataResponseTopic()
		out.Topic, out.ErrorCode = &t.Name, metadataCode(t.Err)
		for i, leader := range t.Leaders {
			p := kmsg.MetadataResponseTopicPartition{Partition: int32(i), Leader: leader, LeaderEpoch: -1, ErrorCode: codeLeaderNotAvailable}
			if leader != broker.NoLeader {
				p.ErrorCode, p.Replicas = codeNone, []int32{leader}
				p.ISR = p.Replicas
			}
			out.Partitions = append(out.Partitions, p)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}
