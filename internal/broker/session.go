package broker

import (
	"sync/atomic"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/server/access"
)

// Forwarding is whether a caller's requests may be sent on to a shard's owner.
type Forwarding int

// The kinds of forwarding.
const (
	// ForwardAllowed forwards with the caller's token.
	ForwardAllowed Forwarding = iota
	// ForwardDeclined is for a caller that goes to the owner itself.
	ForwardDeclined
	// ForwardDone marks a request from another writer. It is not forwarded a second time.
	ForwardDone
	// ForwardAsWriter forwards with this writer's own credentials if it has any, unless the
	// caller's token is limited to some streams. It is for senders that retry by themselves, so each attempt is short.
	ForwardAsWriter
)

// Caller is who makes a request.
type Caller struct {
	Token string // empty if the caller presented none
	// Principal is set instead of Token for a Kafka client whose rights come from ACLs.
	Principal  acl.Principal
	Forwarding Forwarding
	// OnBehalfOf names the original caller of an append that a writer forwards with its own token.
	OnBehalfOf string
	// LocalUser is the account that a command reports for itself. Nothing verifies it; see requester.
	LocalUser string
	// Address is the client's host. It names a caller that has none of the above.
	Address string
	// Charged means that the request's rows were already admitted against the token's append rate.
	Charged bool
	// These identify the request in an owner's logs and traces. All are optional.
	RequestID, TraceParent, TraceState string
}

// Session is one caller's view of a broker. Take a new one for each request, because it stays in
// the epoch that it began in.
type Session struct {
	*epoch
	caller Caller
	// fallback means that the request runs here because its owner could not be reached.
	fallback bool
	// unreachable has the causes by address; see NoteUnreachable.
	unreachable map[string]error
	// token is set by the first check, so that an event has its name even if it is revoked meanwhile.
	token         atomic.Pointer[access.Account]
	stoppedAtOpen atomic.Bool
}

// StoppedAtTransaction reports whether a Read, ReadShard or ReadPrefix of this session has omitted
// the rows from an open Kafka transaction on, without an error.
func (s *Session) StoppedAtTransaction() bool { return s.stoppedAtOpen.Load() }

// As begins a session.
func (b *Broker) As(c Caller) *Session { return &Session{epoch: b.current.Load(), caller: c} }

// Renew begins another session of the same caller, in the current epoch.
func (s *Session) Renew() *Session { return s.As(s.caller) }

// Outdated reports whether a new session would have another epoch or writer.
func (s *Session) Outdated() bool { return s.epoch != s.current.Load() }

// Forwards reports whether the session's requests may be sent on to another writer.
func (s *Session) Forwards() bool {
	return s.role != RoleReader && s.asksOwners()
}

// asksOwners reports whether the session's reads may get rows from another process.
func (s *Session) asksOwners() bool {
	return s.peers != nil && s.caller.Forwarding != ForwardDeclined && s.caller.Forwarding != ForwardDone
}
