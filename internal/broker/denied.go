package broker

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/server/access"
)

// DeniedError means that the ACLs refuse a principal. It matches access.ErrForbidden. It omits the
// resource's name, because the client may know only a topic's ID.
type DeniedError struct {
	Operation acl.Operation
	Type      acl.ResourceType
}

func (e *DeniedError) Error() string {
	return fmt.Sprintf("%v: the ACLs do not allow this principal the operation %v on this %v; check them with kafka-acls --list", access.ErrForbidden, e.Operation, e.Type)
}

func (e *DeniedError) Unwrap() error { return access.ErrForbidden }

// IsDenied reports whether an error is a DeniedError.
func IsDenied(err error) bool {
	_, ok := errors.AsType[*DeniedError](err)
	return ok
}

const (
	// Each period logs up to maxDenials different refusals once. So a client that retries in a loop
	// neither fills the disk nor hides the refusals of others.
	denialPeriod = 10 * time.Second
	maxDenials   = 100
	// maxLoggedName includes every valid name of a topic or group.
	maxLoggedName = 512
)

type denial struct {
	principal acl.Principal
	operation acl.Operation
	resource  acl.Resource
}

// denialLog limits the log lines about refused principals.
type denialLog struct {
	mu      sync.Mutex
	began   time.Time
	logged  map[denial]bool
	omitted int64
}

// admit reports whether to log a refusal, and how many were omitted since the last line.
func (l *denialLog) admit(d denial) (omitted int64, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.began) >= denialPeriod {
		l.began, l.logged = time.Now(), map[denial]bool{}
	}
	if len(l.logged) == maxDenials || l.logged[d] {
		l.omitted++
		return 0, false
	}
	l.logged[d] = true
	omitted, l.omitted = l.omitted, 0
	return omitted, true
}

// deny logs a principal's refusal, and returns its error.
func (s *Session) deny(op acl.Operation, on acl.Resource) error {
	who := s.caller.Principal
	on.Name = loggedName(on.Name)
	if omitted, ok := s.denials.admit(denial{who, op, on}); ok {
		s.opts.Logger.Warn("a request was refused", "reason", "ACLs", "principal", loggedName(who.Name), "operation", op.String(),
			"resource", on.Type.String()+":"+on.Name, "from", who.Host, "not_logged_before", omitted)
	}
	return &DeniedError{op, on.Type}
}

// loggedName makes a name that a client has chosen safe for a log or an event.
func loggedName(name string) string {
	if len(name) > maxLoggedName {
		name = name[:maxLoggedName] + "..."
	}
	return printable.Name(name)
}
