package topics

import (
	"cmp"
	"context"
	"fmt"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/server/access"
)

var (
	// anyScope lets every valid token find the topics that it may use.
	anyScope   = []string{access.View, access.Append, access.Admin}
	viewScope  = []string{access.View}
	adminScope = []string{access.Admin}
)

// What the operations on topics need.
var (
	toProduce       = broker.Need{Operation: acl.Write, Scopes: []string{access.Append}}
	toRead          = broker.Need{Operation: acl.Read, Scopes: viewScope}
	toListOffsets   = broker.Need{Operation: acl.Describe, Scopes: viewScope}
	toDeleteRecords = broker.Need{Operation: acl.Delete, Scopes: adminScope}

	toDescribe        = broker.Need{Operation: acl.Describe, Scopes: anyScope}
	toDescribeConfigs = broker.Need{Operation: acl.DescribeConfigs, Scopes: anyScope}
	toAlterConfigs    = broker.Need{Operation: acl.AlterConfigs, Scopes: adminScope}
	toAddPartitions   = broker.Need{Operation: acl.Alter, Scopes: adminScope}

	toCreate              = broker.Need{Operation: acl.Create, Cluster: broker.ClusterSuffices, Scopes: []string{access.Admin, access.Append}}
	toCreateWithRetention = broker.Need{Operation: acl.Create, Cluster: broker.ClusterSuffices, Scopes: adminScope}
	toDelete              = broker.Need{Operation: acl.Delete, Cluster: broker.ClusterSuffices, Scopes: adminScope}

	toListConfigs = broker.Need{Operation: acl.DescribeConfigs, Cluster: broker.ClusterRequired, Scopes: anyScope}
	toMeasure     = broker.Need{Operation: acl.Describe, Cluster: broker.ClusterRequired, Scopes: []string{access.View, access.Admin}}
	toReassign    = broker.Need{Operation: acl.Alter, Cluster: broker.ClusterRequired, Scopes: adminScope}

	// No Kafka request has these needs, so they refuse principals.
	viewToken  = broker.Need{Scopes: viewScope}
	adminToken = broker.Need{Scopes: adminScope}
)

// authorizeTopic checks a need for a whole topic and then the topic's name. It returns the topic prefix.
func (s *Session) authorizeTopic(ctx context.Context, name string, need broker.Need) (topic.Prefix, error) {
	prefix, err := s.authorize(ctx, need, func(p topic.Prefix) broker.Target { return broker.OnTopic(p, name) })
	if err != nil {
		return "", err
	}
	return prefix, prefix.CheckName(name)
}

// authorize checks a need for a target that depends on the topic prefix, and returns that prefix.
func (s *Session) authorize(ctx context.Context, need broker.Need, target func(topic.Prefix) broker.Target) (topic.Prefix, error) {
	grant, err := s.caller.Grant(need)
	if err != nil {
		return "", err
	}
	prefix, err := s.broker.TopicPrefix(ctx)
	if err != nil {
		return "", err
	}
	if prefix == "" {
		return "", fmt.Errorf("%w: topics are not enabled in this deployment; start a writer with --kafka first", ErrNoTopic)
	}
	return prefix, grant.Check(target(prefix))
}

// VisibleTo reports whether a grant includes any partition of a topic. The prefix must be
// loaded, as it is in a process with a listener.
func (s *Service) VisibleTo(grant broker.Grant, name string) bool {
	return grant.Allows(broker.OnAnyPartition(s.broker.PrefixCache().Get(), name))
}

// may reports whether the caller meets a need for a topic, and logs no refusal.
func (s *Session) may(need broker.Need, name string) bool {
	grant, err := s.caller.Grant(need)
	return err == nil && s.VisibleTo(grant, name)
}

func (p *partition) target() broker.Target { return broker.OnPartition(p.topic, p.stream) }

// denyCreation returns the error of a principal that may not create a topic, and nil for every token.
func (s *Session) denyCreation(ctx context.Context, name string) error {
	if !s.caller.IsPrincipal() {
		return nil
	}
	_, err := s.authorizeTopic(ctx, name, toCreate)
	return err
}

// authorizeDeletion adds Kafka's rules for a principal that names the topic. Without the right to
// describe it, the principal is refused. With only that right, it still learns that the topic is missing.
func (s *Session) authorizeDeletion(ctx context.Context, d Deletion) error {
	if !s.caller.IsPrincipal() || d.ByID {
		_, err := s.authorizeTopic(ctx, d.Name, toDelete)
		return err
	}
	grant, err := s.caller.Grant(toDelete)
	if err != nil {
		return err
	}
	if !s.VisibleTo(grant, d.Name) && s.may(toDescribe, d.Name) {
		defined, err := s.directoryOnce(ctx)
		if err != nil {
			return err
		}
		if !defined.ByName[d.Name].exists() {
			return noTopic(d.Name)
		}
	}
	_, err = s.authorizeTopic(ctx, d.Name, toDelete)
	if broker.IsDenied(err) || grant.Allows(broker.OnCluster()) {
		return err
	}
	_, hidden := s.authorizeTopic(ctx, d.Name, toDescribe)
	return cmp.Or(hidden, err)
}
