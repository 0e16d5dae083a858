package broker

// Authorizer decides what a token may do. *access.Tokens is one.
type Authorizer interface {
	Authorize(token, scope string) error
}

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
	// ForwardAsWriter forwards with this writer's own credentials if it has any. It is for senders
	// that retry by themselves, so each attempt is short.
	ForwardAsWriter
)

// Caller is who makes a request.
type Caller struct {
	Token      string // empty if the caller presented none
	Forwarding Forwarding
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
}

// As begins a session.
func (b *Broker) As(c Caller) *Session { return &Session{epoch: b.current.Load(), caller: c} }

// Authorize returns an error unless the caller has a scope. Every operation calls it, so a revoked
// token stops working in the middle of a connection.
func (s *Session) Authorize(scope string) error {
	if s.opts.Tokens == nil {
		return nil
	}
	return s.opts.Tokens.Authorize(s.caller.Token, scope)
}

// Forwards reports whether the session's requests may be sent on to another writer.
func (s *Session) Forwards() bool {
	return s.peers != nil && s.caller.Forwarding != ForwardDeclined && s.caller.Forwarding != ForwardDone
}
