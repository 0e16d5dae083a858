package acl

import (
	"errors"
	"fmt"
	"math"
	"strings"
)

// MaxFieldBytes limits a name, host or salt. It is the longest string of the Kafka protocol.
const MaxFieldBytes = math.MaxInt16

func between[E ~int8](value, first, last E) bool { return first <= value && value <= last }

// Valid reports whether m is one of the mechanisms.
func (m Mechanism) Valid() bool { return between(m, SHA256, SHA512) }

// Validate refuses the bindings that Kafka refuses.
func (b Binding) Validate() error {
	switch {
	case !between(b.Resource.Type, Topic, User):
		return fmt.Errorf("an ACL cannot have resource type %d; use a specific type, such as Topic", b.Resource.Type)
	case !between(b.Pattern, Literal, Prefixed):
		return fmt.Errorf("an ACL cannot have pattern type %d; use Literal or Prefixed", b.Pattern)
	case !between(b.Operation, All, TwoPhaseCommit):
		return fmt.Errorf("an ACL cannot have operation %d; use All or a specific operation", b.Operation)
	case !between(b.Permission, Deny, Allow):
		return fmt.Errorf("an ACL cannot have permission type %d; use Allow or Deny", b.Permission)
	case b.Resource.Type == Cluster && b.Resource.Name != ClusterName:
		return fmt.Errorf("the cluster resource cannot be named %.64q; use %s", b.Resource.Name, ClusterName)
	case b.Resource.Name == "":
		return errors.New("the ACL's resource name is empty; use * for all resources")
	case !strings.Contains(b.Principal, ":"):
		return fmt.Errorf("principal %.64q has no type; use User:NAME", b.Principal)
	case max(len(b.Resource.Name), len(b.Principal), len(b.Host)) > MaxFieldBytes:
		return fmt.Errorf("the ACL's resource name, principal or host is too long; use at most %d bytes", MaxFieldBytes)
	}
	return nil
}
