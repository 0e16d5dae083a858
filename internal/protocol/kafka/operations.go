package kafka

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/service/access"
	"github.com/strandline/strandline/internal/service/topics"
)

// operations is a set of Kafka's ACL operations, one bit each.
type operations int32

const (
	opRead            operations = 1 << kmsg.ACLOperationRead
	opWrite           operations = 1 << kmsg.ACLOperationWrite
	opCreate          operations = 1 << kmsg.ACLOperationCreate
	opDelete          operations = 1 << kmsg.ACLOperationDelete
	opAlter           operations = 1 << kmsg.ACLOperationAlter
	opDescribe        operations = 1 << kmsg.ACLOperationDescribe
	opDescribeConfigs operations = 1 << kmsg.ACLOperationDescribeConfigs
	opAlterConfigs    operations = 1 << kmsg.ACLOperationAlterConfigs
	opIdempotentWrite operations = 1 << kmsg.ACLOperationIdempotentWrite

	clusterOperations = opCreate | opDescribe | opDescribeConfigs | opIdempotentWrite
	topicOperations   = opRead | opWrite | opCreate | opDelete | opAlter | opDescribe | opDescribeConfigs | opAlterConfigs
	groupOperations   = opRead | opDelete | opDescribe
)

// authorized returns which of a resource's operations the caller's scopes allow, or none if
// describing it failed. A client that asked may fail on the value that means "not requested".
func (c *call) authorized(requested bool, of operations, describeErr error) int32 {
	return c.authorizedIf(requested, of, describeErr, func(access.Rights) bool { return true })
}

// authorizedForCluster reports the right to alter the cluster only to an administrator of all topics.
func (c *call) authorizedForCluster(requested bool) int32 {
	if !requested {
		return math.MinInt32
	}
	r, err := c.session.Rights(access.Admin)
	if err == nil && r.Streams.Has(string(c.conn.server.stack.Broker.PrefixCache().Get())) {
		return c.authorized(requested, clusterOperations|opAlter|opAlterConfigs, nil)
	}
	return c.authorized(requested, clusterOperations, nil)
}

// authorizedForTopic reports the rights for a name, also without a topic.
func (c *call) authorizedForTopic(requested bool, t topics.TopicLeaders) int32 {
	if metadataCode(t.Err) != codeTopicAuthorizationFailed {
		t.Err = nil
	}
	return c.authorizedIf(requested, topicOperations, t.Err, func(r access.Rights) bool { return c.topics().VisibleTo(r, t.Name) })
}

// authorizedIf counts only the scopes whose limits cover the resource.
func (c *call) authorizedIf(requested bool, of operations, describeErr error, covers func(access.Rights) bool) int32 {
	if !requested {
		return math.MinInt32
	}
	if describeErr != nil {
		return 0
	}
	allowed := opDescribe | opDescribeConfigs
	for scope, granted := range map[string]operations{
		access.Append: opWrite | opCreate | opIdempotentWrite,
		access.Read:   opRead,
		access.Admin:  opCreate | opDelete | opAlter | opAlterConfigs,
	} {
		if r, err := c.session.Rights(scope); err == nil && covers(r) {
			allowed |= granted
		}
	}
	return int32(allowed & of)
}
