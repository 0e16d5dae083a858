package broker

import (
	"fmt"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/server/access"
)

// Allow is Grant and Check for one resource, with the scopes that usually correspond to the operation.
// For a topic, the topic prefix must be loaded, as it is in a process with a listener.
func (s *Session) Allow(op acl.Operation, on acl.Resource) error {
	g, err := s.Grant(Need{Operation: op, Scopes: usualScopes(op)})
	if err != nil {
		return err
	}
	switch on.Type {
	case acl.Topic:
		return g.Check(OnTopic(s.prefix.Get(), on.Name))
	case acl.Cluster:
		return g.Check(OnCluster())
	default:
		return g.Check(Target{resource: on, limit: cursorName})
	}
}

func usualScopes(op acl.Operation) []string {
	switch op {
	case acl.Describe, acl.DescribeConfigs:
		return []string{access.View, access.Append, access.Admin}
	case acl.Read:
		return []string{access.Read}
	case acl.Write, acl.IdempotentWrite:
		return []string{access.Append}
	default:
		return []string{access.Admin}
	}
}

// RequireACL is Allow for a principal, and accepts every token. It is for the places where Kafka
// checks a right, but a token needs none or is checked later.
func (s *Session) RequireACL(op acl.Operation, on acl.Resource) error {
	if !s.IsPrincipal() {
		return nil
	}
	return s.Allow(op, on)
}

// AllowUsers returns an error unless the caller may list (acl.Describe) or change (acl.Alter) users and
// ACLs. A token must be the superuser, because it could otherwise give a user the rights that it lacks.
func (s *Session) AllowUsers(op acl.Operation) error {
	if s.IsPrincipal() {
		return s.Allow(op, OnCluster().resource)
	}
	for _, scope := range []string{access.Admin, access.Append, access.Read} {
		if err := s.Authorize(scope); err != nil {
			return fmt.Errorf("users and ACLs need an unlimited token with the scopes append,read,admin: %w", err)
		}
	}
	return nil
}

// AllowIdempotence returns an error unless the caller may get a producer ID without a transactional ID.
// As in Kafka, the right to write to any topic is enough.
func (s *Session) AllowIdempotence() error {
	g, err := s.Grant(Need{Operation: acl.IdempotentWrite, Scopes: []string{access.Append}})
	if err != nil {
		return err
	}
	if g.rules.AllowsAny(g.Principal(), acl.Write, acl.Topic) {
		return nil
	}
	return g.Check(OnCluster())
}
