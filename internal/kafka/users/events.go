package users

import (
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// The kinds of events. Their subject is the principal whose rights changed.
const (
	eventACLCreate  = "acl-create"
	eventACLDelete  = "acl-delete"
	eventUserSet    = "user-set"
	eventUserDelete = "user-delete"
)

// maxEvents keeps one import from displacing the whole event log.
const maxEvents = catalog.AuditKept / 10

// outcomes returns the events to record for a request.
func outcomes(events []broker.Outcome, changeErr error) []broker.Outcome {
	events = slices.Clone(events)
	if omitted := len(events) - maxEvents; omitted > 1 {
		summary := broker.Outcome{Kind: events[maxEvents].Kind, Subject: "other principals", Detail: fmt.Sprintf("%d more changes in the same request", omitted)}
		events = append(events[:maxEvents], summary)
	}
	for i := range events {
		events[i].Err = changeErr
	}
	return events
}

// MaySeeEvent reports whether the caller may see the subject and detail of an event. Those of users
// and ACLs need the right to list them, because together they amount to the list.
func (s *Session) MaySeeEvent(kind string) bool {
	switch kind {
	case eventACLCreate, eventACLDelete, eventUserSet, eventUserDelete:
		return s.caller.AllowUsers(acl.Describe) == nil
	}
	return true
}

func bindingEvent(kind, verb string, b acl.Binding) broker.Outcome {
	detail := fmt.Sprintf("%s %s on %s %s %.256q from host %.64q %s", b.Permission, b.Operation, b.Pattern, b.Resource.Type, b.Resource.Name, b.Host, verb)
	return broker.Outcome{Kind: kind, Subject: subject(b.Principal), Detail: detail}
}

func credentialEvent(kind, verb string, id acl.CredentialID) broker.Outcome {
	return broker.Outcome{Kind: kind, Subject: subject(acl.UserPrefix + id.User), Detail: fmt.Sprintf("%s credential %s", id.Mechanism, verb)}
}

// subject returns text that every catalog can store, so that no name keeps a change out of the log.
func subject(principal string) string {
	return printable.Name(strings.ToValidUTF8(fmt.Sprintf("%.256s", principal), "?"))
}
