package broker

import (
	"fmt"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
)

// Target is a resource as ACLs name it, together with what a token's limits must include.
type Target struct {
	resource acl.Resource
	limit    targetLimit
	streams  string // a stream, or a prefix of streams
}

type targetLimit int

const (
	allStreams targetLimit = iota
	anyStream
	cursorName
	noLimit
)

// OnCluster is the cluster, to which no limit of a token applies.
func OnCluster() Target {
	return Target{resource: acl.Resource{Type: acl.Cluster, Name: acl.ClusterName}, limit: noLimit}
}

// OnAllTopics is the cluster, for which a token must cover every topic.
func OnAllTopics(prefix topic.Prefix) Target {
	return Target{OnCluster().resource, allStreams, string(prefix)}
}

// OnTopic is a topic of which a token must cover every partition.
func OnTopic(prefix topic.Prefix, name string) Target { return OnPartition(name, prefix.Streams(name)) }

// OnAnyPartition is a topic of which a token must cover at least one partition.
func OnAnyPartition(prefix topic.Prefix, name string) Target {
	return Target{acl.Resource{Type: acl.Topic, Name: name}, anyStream, prefix.Streams(name)}
}

// OnPartition is a topic of which a token must cover the partition with a stream.
func OnPartition(topicName, stream string) Target {
	return Target{acl.Resource{Type: acl.Topic, Name: topicName}, allStreams, stream}
}

// onStream is OnPartition for any stream. No ACL covers one that is not a partition.
func onStream(prefix topic.Prefix, stream string) Target {
	if name, _, ok := prefix.Parse(stream); ok {
		return OnPartition(name, stream)
	}
	return Target{limit: allStreams, streams: stream}
}

// OnGroup is a consumer group, whose name a token's limit on cursors must include.
func OnGroup(name string) Target {
	return Target{resource: acl.Resource{Type: acl.Group, Name: name}, limit: cursorName}
}

// OnTransactionalID is an ID that a token's limit on cursors must include.
func OnTransactionalID(id string) Target {
	return Target{resource: acl.Resource{Type: acl.TransactionalID, Name: id}, limit: cursorName}
}

func (t Target) within(l access.Limits) bool {
	switch t.limit {
	case noLimit:
		return true
	case cursorName:
		return l.Cursors.Has(t.resource.Name)
	case anyStream:
		return len(l.Streams.Within(t.streams)) > 0
	default:
		return l.Streams.Has(t.streams)
	}
}

// describeLimit explains why a token is refused. The text depends only on the token.
func (t Target) describeLimit(l access.Limits) string {
	switch t.resource.Type {
	case acl.Group:
		return fmt.Sprintf("it is limited to cursors and groups that start with %q; use such a name, or another token", []string(l.Cursors))
	case acl.TransactionalID:
		return fmt.Sprintf("it is limited to transactional IDs that start with %q; use such an ID, or another token", []string(l.Cursors))
	default:
		return describeStreamLimit(l)
	}
}

func describeStreamLimit(l access.Limits) string {
	return fmt.Sprintf("it is limited to streams that start with %s; use such a name, or another token", printable.List(l.Streams))
}
