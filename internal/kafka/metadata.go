package kafka

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/topics"
)

func (c *call) metadata(ctx context.Context, req *kmsg.MetadataRequest) *kmsg.MetadataResponse {
	q := topics.MetadataQuery{
		All:    req.Topics == nil || req.Version == 0 && len(req.Topics) == 0,
		Create: req.Version < 4 || req.AllowAutoTopicCreation,

		Connected: c.conn.age.Accepted(),
	}
	for _, t := range req.Topics {
		if t.TopicID != (topics.UUID{}) {
			q.IDs = append(q.IDs, t.TopicID)
		}
		q.Topics = append(q.Topics, nullAsEmpty(t.Topic))
	}
	if q.Topics, q.IDs = distinct(q.Topics, itself), distinct(q.IDs, itself); len(q.IDs) > 0 {
		q.Topics = nil // as in Kafka
	}
	resp := kmsg.NewPtrMetadataResponse()
	if len(q.IDs) > 0 && req.Version < 12 { // these have the field, but Kafka refuses it
		for _, t := range req.Topics {
			out := kmsg.NewMetadataResponseTopic()
			out.Topic, out.TopicID, out.ErrorCode = new(nullAsEmpty(t.Topic)), t.TopicID, codeInvalidRequest
			resp.Topics = append(resp.Topics, out)
		}
		if c.conn.entry == nil {
			return resp
		}
		q = topics.MetadataQuery{} // an entry always lists its brokers
	}
	m, err := c.listenerMetadata(ctx, q)
	if err == nil {
		err = c.reserveListing(ctx, m.Topics)
	}
	if err != nil {
		// The response has no code for this, and an empty one would make the client forget every broker.
		c.conn.closeNow(&closeError{closedInternal, fmt.Errorf("list brokers and topics: %w", err)})
		return resp
	}
	resp.ClusterID, resp.ControllerID = new(c.clusterID()), m.Controller
	for _, b := range m.Brokers {
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: b.ID, Host: b.Host, Port: b.Port, Rack: rackOf(b)})
	}
	resp.AuthorizedOperations = c.authorizedForCluster(req.IncludeClusterAuthorizedOperations)
	lists := newReplicaLists(m)
	for _, t := range m.Topics {
		out := describeLeaders(t, lists)
		if out.ErrorCode == codePolicyViolation { // the response has no field for the reason
			c.conn.server.warn("refused to create a Kafka topic", "from", c.conn.host, "error", t.Err)
		}
		out.AuthorizedOperations = c.authorizedForTopic(req.IncludeTopicAuthorizedOperations && out.ErrorCode != codeUnknownTopicID, t)
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// reserveListing waits for the memory of a response. The listing is a small fraction of that, so it can wait.
func (c *call) reserveListing(ctx context.Context, listed []topics.TopicLeaders) (err error) {
	size := 0
	for _, t := range listed {
		size += (1+len(t.Leaders))*listedBytes + (len(t.Name)+followerBytes(t))*listedCopies
	}
	if size > smallResponseBytes {
		c.held, err = c.conn.server.memory.responses.reserve(ctx, c.account, int64(size))
	}
	return err
}

// describeLeaders gives an unknown ID an empty name. After a null one, a Java consumer with a pattern
// never refreshes its metadata again.
func describeLeaders(t topics.TopicLeaders, lists replicaLists) kmsg.MetadataResponseTopic {
	out := kmsg.MetadataResponseTopic{Topic: &t.Name, TopicID: t.ID, ErrorCode: metadataCode(t.Err)}
	out.Partitions = slices.Grow(out.Partitions, len(t.Leaders))
	for i := range t.Leaders {
		out.Partitions = append(out.Partitions, lists.describe(t, int32(i)))
	}
	return out
}

func rackOf(b topic.Endpoint) *string {
	if b.Rack == "" {
		return nil
	}
	return &b.Rack
}

func (c *call) clusterID() string {
	return topics.UUID(c.conn.server.stack.Broker.Deployment()).String()
}

// The endpoint types of DescribeCluster.
const (
	brokerEndpoints     = 1
	controllerEndpoints = 2
)

func (c *call) describeCluster(ctx context.Context, req *kmsg.DescribeClusterRequest) *kmsg.DescribeClusterResponse {
	resp := kmsg.NewPtrDescribeClusterResponse()
	m, err := c.listenerMetadata(ctx, topics.MetadataQuery{})
	if req.EndpointType == controllerEndpoints {
		err = refuse(codeMismatchedEndpointType, "there are no controllers; use bootstrap.servers")
	} else if req.EndpointType != brokerEndpoints {
		err = refuse(codeUnsupportedEndpointType, "endpoint type %d is unknown; use 1 for brokers", req.EndpointType)
	}
	if resp.ErrorCode, resp.ErrorMessage = errorCode(err), c.errorMessage(err); err != nil {
		return resp
	}
	resp.ClusterID, resp.ControllerID = c.clusterID(), m.Controller
	resp.ClusterAuthorizedOperations = c.authorizedForCluster(req.IncludeClusterAuthorizedOperations)
	for _, b := range m.Brokers {
		resp.Brokers = append(resp.Brokers, kmsg.DescribeClusterResponseBroker{NodeID: b.ID, Host: b.Host, Port: b.Port, Rack: rackOf(b)})
	}
	return resp
}
