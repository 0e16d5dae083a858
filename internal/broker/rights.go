package broker

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/internal/streams/streamops"
)

// Authorizer decides what a token may do. *access.Tokens is one.
type Authorizer interface {
	// Authorize returns a token's rights, if it is valid and has the scope.
	Authorize(token, scope string) (access.Rights, error)
	// NoteRefusal counts and logs a request that was outside a token's limits.
	NoteRefusal(tokenName, scope, requestID string)
}

// Kind is how an operation treats a token that is limited to some streams or cursors. Every
// operation has one, and makes its check before it looks anything up or forwards the request.
type Kind string

// The kinds of operations.
const (
	// NamesStreams checks each name, with AuthorizeStream or AuthorizeCursor.
	NamesStreams Kind = "named"
	// TakesPrefix lists and changes only what lies within the caller's Rights.
	TakesPrefix Kind = "filtered"
	// SpansStreams refuses a limited token, with Authorize.
	SpansStreams Kind = "global"
)

// Rights returns the caller's limits, or an error unless it has a scope. Every operation checks
// again, so a revoked or expired token stops working in the middle of a connection. A principal has no scope.
func (s *Session) Rights(scope string) (access.Rights, error) {
	if s.IsPrincipal() {
		return access.Rights{}, errNeedsToken
	}
	if s.opts.Tokens == nil {
		return access.Rights{}, nil
	}
	r, err := s.opts.Tokens.Authorize(s.caller.Token, scope)
	if err == nil && s.token.Load() == nil {
		s.token.Store(s.accounts.OfToken(r))
	}
	return r, err
}

// Authorize returns an error unless the caller has a scope for all streams and cursors.
func (s *Session) Authorize(scope string) error {
	r, err := s.Rights(scope)
	if err == nil && r.Limited() {
		return s.RefuseLimited(r, scope, access.NeedsUnlimited)
	}
	return err
}

// AuthorizeStream returns an error unless the caller has a scope for a stream.
func (s *Session) AuthorizeStream(scope, stream string) error {
	r, err := s.Rights(scope)
	if err != nil {
		return err
	}
	return s.CheckStream(r, scope, stream)
}

// AuthorizeCursor returns an error unless the caller has a scope for a cursor and its stream.
func (s *Session) AuthorizeCursor(scope string, id streamops.CursorID) error {
	r, err := s.Rights(scope)
	if err != nil {
		return err
	}
	if r.Streams.Has(id.Stream) && !r.Cursors.Has(id.Name) {
		return s.RefuseLimited(r, scope, fmt.Sprintf("it is limited to cursors that start with %q; use such a name, or another token", []string(r.Cursors)))
	}
	return s.CheckStream(r, scope, id.Stream)
}

// rightsWithin is Rights for a request that selects streams by prefix. It refuses a prefix under which
// the caller can have no stream, because an empty result would claim that there are none.
func (s *Session) rightsWithin(scope, prefix string) (access.Rights, error) {
	r, err := s.Rights(scope)
	if err != nil {
		return r, err
	}
	if len(r.Streams.Within(prefix)) == 0 {
		return r, s.CheckStream(r, scope, prefix)
	}
	return r, nil
}

// RightsForLag is rightsWithin for a request that selects consumers by group or topic. Either may be empty.
func (s *Session) RightsForLag(ctx context.Context, group, topic string) (access.Rights, error) {
	r, err := s.Rights(access.View)
	if err != nil {
		return r, err
	}
	if on := OnGroup(group); group != "" && !on.within(r.Limits) {
		return r, s.RefuseLimited(r, access.View, on.describeLimit(r.Limits))
	}
	if topic == "" || r.Streams == nil {
		return r, nil
	}
	topics, err := s.TopicPrefix(ctx)
	if err != nil {
		return r, err
	}
	if topics == "" { // the deployment has no topics
		return r, nil
	}
	return s.rightsWithin(access.View, topics.Streams(topic))
}

// CheckStream checks a name, or all names with a prefix. Its error depends only on the token.
func (s *Session) CheckStream(r access.Rights, scope, stream string) error {
	if r.Streams.Has(stream) {
		return nil
	}
	return s.RefuseLimited(r, scope, describeStreamLimit(r.Limits))
}

// RefuseLimited counts a request outside a token's limits, and returns its error.
func (s *Session) RefuseLimited(r access.Rights, scope, why string) error {
	s.opts.Tokens.NoteRefusal(r.Name, scope, s.caller.RequestID)
	return fmt.Errorf("%w: %s", access.ErrLimited, why)
}

// Directory returns the users and ACLs that this process enforces.
func (b *Broker) Directory() *acl.Directory { return &b.directory }
