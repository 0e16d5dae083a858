package kafka

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/kafka/groups"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/server/access"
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
	opClusterAction   operations = 1 << kmsg.ACLOperationClusterAction
	opIdempotentWrite operations = 1 << kmsg.ACLOperationIdempotentWrite

	clusterOperations = opCreate | opDescribe | opDescribeConfigs | opIdempotentWrite
	topicOperations   = opRead | opWrite | opCreate | opDelete | opAlter | opDescribe | opDescribeConfigs | opAlterConfigs
	groupOperations   = opRead | opDelete | opDescribe
)

// ACLs can also allow operations that are never reported to a token.
const (
	clusterACLOperations = clusterOperations | opAlter | opAlterConfigs | opClusterAction
	groupACLOperations   = groupOperations | opDescribeConfigs | opAlterConfigs
)

// notReported stands for operations that the client has not requested. Kafka also sends it with an error.
// A token gets 0 there, because a client that asked may fail on this value.
const notReported = math.MinInt32

var wholeCluster = acl.Resource{Type: acl.Cluster, Name: acl.ClusterName}

// authorizedForCluster reports the right to alter the cluster to a token only if it administers all topics.
func (c *call) authorizedForCluster(requested bool) int32 {
	switch {
	case !requested:
		return notReported
	case !c.session.IsPrincipal():
		forAllTopics := c.allowedByScopes(opAlter|opAlterConfigs, broker.OnAllTopics(c.session.PrefixCache().Get()))
		return c.allowedByScopes(clusterOperations, broker.OnCluster()) | forAllTopics
	case c.allowedByACLs(opDescribe, broker.OnCluster()) == 0:
		return 0
	}
	return c.allowedByACLs(clusterACLOperations, broker.OnCluster())
}

// authorizedForTopic reports the rights for a name, also without a topic.
func (c *call) authorizedForTopic(requested bool, t topics.TopicLeaders) int32 {
	switch {
	case !requested || broker.IsDenied(t.Err):
		return notReported
	case c.session.IsPrincipal():
		return c.allowedByACLs(topicOperations, c.onTopic(t.Name))
	case metadataCode(t.Err) == codeTopicAuthorizationFailed:
		return 0
	}
	return c.allowedByScopes(topicOperations, c.onTopic(t.Name))
}

func (c *call) onTopic(name string) broker.Target {
	return broker.OnAnyPartition(c.session.PrefixCache().Get(), name)
}

func (c *call) authorizedInGroup(requested bool, name string, describeErr error) int32 {
	switch {
	case !requested || broker.IsDenied(describeErr) || chainread.IsAny(describeErr, groups.ErrNoGroup, groups.ErrGroupName):
		return notReported
	case describeErr != nil:
		return 0
	case c.session.IsPrincipal():
		return c.allowedByACLs(groupACLOperations, broker.OnGroup(name))
	}
	return c.allowedByScopes(groupOperations, broker.OnGroup(name))
}

// allowedByACLs returns those of some operations that a principal may do.
func (c *call) allowedByACLs(of operations, on broker.Target) int32 {
	var allowed operations
	for op := acl.Read; op <= acl.IdempotentWrite; op++ {
		if c.may(broker.Need{Operation: op}, on) {
			allowed |= 1 << op
		}
	}
	return int32(allowed & of)
}

// allowedByScopes returns those of some operations that a token may do to a resource that it can describe.
func (c *call) allowedByScopes(of operations, on broker.Target) int32 {
	allowed := opDescribe | opDescribeConfigs
	for scope, granted := range map[string]operations{
		access.Append: opWrite | opCreate | opIdempotentWrite,
		access.Read:   opRead,
		access.Admin:  opCreate | opDelete | opAlter | opAlterConfigs,
	} {
		if c.may(broker.Need{Scopes: []string{scope}}, on) {
			allowed |= granted
		}
	}
	return int32(allowed & of)
}

// may logs no refusal.
func (c *call) may(need broker.Need, on broker.Target) bool {
	grant, err := c.session.Grant(need)
	return err == nil && grant.Allows(on)
}
