package sitetest

import (
	"fmt"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// Alice is the principal of tests.
var Alice = acl.Principal{Name: "User:alice", Host: "127.0.0.1"}

// Allow returns an ACL that allows Alice an operation on one resource.
func Allow(op acl.Operation, of acl.ResourceType, name string) acl.Binding {
	return acl.Binding{
		Resource: acl.Resource{Type: of, Name: name}, Pattern: acl.Literal,
		Principal: Alice.Name, Host: acl.Wildcard, Operation: op, Permission: acl.Allow,
	}
}

// ACLs returns a snapshot without users.
func ACLs(all ...acl.Binding) *acl.Snapshot { return &acl.Snapshot{Rules: acl.NewRules(all)} }

// UnrelatedACLs returns 10,000 ACLs for topics that no test uses. A third applies to Alice.
func UnrelatedACLs() (all []acl.Binding) {
	for i := range 10_000 {
		b := Allow(acl.Read, acl.Topic, fmt.Sprint("x", i))
		if i%2 == 0 {
			b.Pattern = acl.Prefixed
		}
		if i%3 != 0 {
			b.Principal = fmt.Sprint("User:user", i%1000)
		}
		all = append(all, b)
	}
	return all
}
