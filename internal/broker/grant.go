package broker

import (
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/server/access"
)

// Need is what an operation on topics, groups or transactions requires of either kind of caller.
type Need struct {
	// Operation is what ACLs must allow a principal. Without one, principals are refused.
	Operation acl.Operation
	Cluster   ClusterRule
	// Scopes are for a token. The first one that it has decides its limits.
	Scopes []string
}

// ClusterRule is how a principal's right to an operation on the cluster affects other resources.
type ClusterRule int

// The cluster rules.
const (
	ClusterIgnored ClusterRule = iota
	// ClusterSuffices accepts the right on the cluster in place of that on any resource.
	ClusterSuffices
	// ClusterRequired accepts only the right on the cluster.
	ClusterRequired
)

// ErrRulesUnknown makes a principal retry, as an expired token does.
var ErrRulesUnknown = fmt.Errorf("%w: this writer has not loaded the ACLs; retry", access.ErrUnauthenticated)

var errNeedsToken = fmt.Errorf("%w: no ACL can allow this operation; use a token", access.ErrForbidden)

// Grant is the resources for which a caller meets a Need, at one moment. The zero value has none.
type Grant struct {
	session *Session

	// These are for a token.
	rights access.Rights
	scope  string

	// These are for a principal.
	rules       *acl.Rules
	operation   acl.Operation
	clusterWide bool
}

// IsPrincipal reports whether the caller's rights come from ACLs.
func (s *Session) IsPrincipal() bool { return s.caller.Principal != acl.Principal{} }

// Grant is where every check of topics, groups and transactions begins, for tokens and principals.
// It makes no query. Its success allows nothing yet: check each resource against the result.
func (s *Session) Grant(n Need) (Grant, error) {
	if s.IsPrincipal() {
		return s.principalGrant(n)
	}
	refusal := access.ErrForbidden
	for _, scope := range n.Scopes {
		rights, err := s.Rights(scope)
		if err == nil {
			return Grant{session: s, rights: rights, scope: scope}, nil
		}
		if !errors.Is(err, access.ErrForbidden) {
			return Grant{}, err
		}
		refusal = err
	}
	return Grant{}, refusal
}

func (s *Session) principalGrant(n Need) (Grant, error) {
	if n.Operation == 0 {
		return Grant{}, errNeedsToken
	}
	current := s.directory.Current()
	if current == nil {
		return Grant{}, ErrRulesUnknown
	}
	g := Grant{session: s, rules: current.Rules, operation: n.Operation}
	g.clusterWide = n.Cluster != ClusterIgnored && g.Allows(OnCluster())
	if n.Cluster == ClusterRequired && !g.clusterWide {
		return Grant{}, g.Check(OnCluster())
	}
	return g, nil
}

// Allows decides about one resource. It logs nothing, so it is for filtering a listing.
func (g Grant) Allows(t Target) bool {
	if g.session == nil {
		return false
	}
	if g.session.IsPrincipal() {
		return g.clusterWide || g.rules.Allows(g.Principal(), g.operation, t.resource)
	}
	return t.within(g.rights.Limits)
}

// Check is Allows for a resource that the caller has asked for. It logs and returns a refusal.
func (g Grant) Check(t Target) error {
	switch {
	case g.Allows(t):
		return nil
	case g.session == nil:
		return access.ErrForbidden
	case g.session.IsPrincipal():
		return g.session.deny(g.operation, t.resource)
	}
	return g.RefuseLimited(t.describeLimit(g.rights.Limits))
}

// CheckAs is Check, and adds an error kind to a token's refusal. A DeniedError needs none, because it
// has the type of its resource.
func (g Grant) CheckAs(kind error, t Target) error {
	err := g.Check(t)
	if err == nil || IsDenied(err) {
		return err
	}
	return fmt.Errorf("%w: %w", kind, err)
}

// For returns the grant of another operation. A token keeps its scope and limits.
func (g Grant) For(op acl.Operation) Grant {
	g.operation, g.clusterWide = op, false
	return g
}

// Principal is zero for a token.
func (g Grant) Principal() acl.Principal { return g.session.caller.Principal }

// StreamLimits is for the additional rules of tokens that are limited to some streams. It is nil for
// all other callers, principals included, so it must not decide about access to a stream.
func (g Grant) StreamLimits() access.Prefixes { return g.rights.Streams }

// RefuseLimited counts a request that breaks such a rule, and returns its error.
func (g Grant) RefuseLimited(why string) error {
	return g.session.RefuseLimited(g.rights, g.scope, why)
}

// RulesChanged returns a channel that is closed when a principal's grants may have become outdated.
// It is nil for a token, whose connections are closed instead.
func (s *Session) RulesChanged() <-chan struct{} {
	if !s.IsPrincipal() {
		return nil
	}
	return s.directory.Changed()
}
