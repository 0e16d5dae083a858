package importer

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	userPrefix = "User:"
	everyone   = "User:*"
)

// binding is one ACL.
type binding struct {
	resource        kmsg.ACLResourceType
	pattern         kmsg.ACLResourcePatternType
	name            string
	principal, host string
	operation       kmsg.ACLOperation
	permission      kmsg.ACLPermissionType
}

func (b binding) String() string {
	return fmt.Sprintf("%s %s from %s to %s %s %s %s", b.permission, b.principal, b.host, b.operation, b.pattern, b.resource, b.name)
}

func (b binding) allows() bool { return b.permission == kmsg.ACLPermissionTypeAllow }

func (b binding) matches(name string) bool {
	if b.pattern == kmsg.ACLResourcePatternTypePrefixed {
		return strings.HasPrefix(name, b.name)
	}
	return b.name == "*" || b.name == name
}

// limits reports whether a Deny may apply to a request that an Allow permits. It ignores hosts and
// operations, because one operation can imply another, and an extra Deny of the source is safe.
func (b binding) limits(allow binding) bool {
	mayIncludeOthers := b.principal == everyone || !strings.HasPrefix(b.principal, userPrefix)
	samePrincipal := mayIncludeOthers || allow.principal == everyone || b.principal == allow.principal
	return samePrincipal && b.resource == allow.resource && (b.matches(allow.name) || allow.matches(b.name))
}

// hasFeature is false for delegation tokens and two-phase commit, for which Strandline serves no request.
func (b binding) hasFeature() bool {
	return b.resource <= kmsg.ACLResourceTypeTransactionalId && b.operation <= kmsg.ACLOperationIdempotentWrite
}

// enforceable is false for the groups of users and the address ranges of other authorizers.
func (b binding) enforceable() bool {
	_, err := netip.ParseAddr(b.host)
	return strings.HasPrefix(b.principal, userPrefix) && (b.host == "*" || err == nil)
}

// aclsForTopics returns the ACLs that match some topics, the Allows that their principals need for
// groups, transactions and idempotence, and every Deny that limits any of those.
func aclsForTopics(all []binding, topics []string) []binding {
	var selected, allows []binding
	principals := map[string]bool{}
	onTopics := func(b binding) bool {
		return b.resource == kmsg.ACLResourceTypeTopic && slices.ContainsFunc(topics, b.matches)
	}
	for _, b := range all {
		if b.allows() && onTopics(b) {
			allows, principals[b.principal] = append(allows, b), true
		}
	}
	for _, b := range all {
		forClients := b.resource == kmsg.ACLResourceTypeGroup || b.resource == kmsg.ACLResourceTypeTransactionalId || b.operation == kmsg.ACLOperationIdempotentWrite
		usesTopics := principals[b.principal] || principals[everyone] || b.principal == everyone && len(principals) > 0
		if b.allows() && forClients && usesTopics {
			allows = append(allows, b)
		}
	}
	for _, b := range all {
		if !b.allows() && (onTopics(b) || slices.ContainsFunc(allows, b.limits)) {
			selected = append(selected, b)
		}
	}
	return append(selected, allows...)
}

// supportedACLs leaves out what Strandline cannot enforce, and each Allow that such a Deny limits.
func supportedACLs(all []binding) (supported []binding, warnings []string) {
	lostDenies := slices.DeleteFunc(slices.Clone(all), func(b binding) bool { return b.allows() || !b.hasFeature() || b.enforceable() })
	for _, b := range all {
		switch {
		case !b.hasFeature() || !b.enforceable():
			warnings = append(warnings, "this ACL is not supported, so it is not copied: "+b.String())
		case b.allows() && slices.ContainsFunc(lostDenies, func(deny binding) bool { return deny.limits(b) }):
			warnings = append(warnings, "this ACL is not copied, because an unsupported Deny limits it: "+b.String())
		default:
			supported = append(supported, b)
		}
	}
	return supported, warnings
}

// without returns the ACLs that are not among the others.
func without(all, others []binding) []binding {
	known := map[binding]bool{}
	for _, b := range others {
		known[b] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(b binding) bool { return known[b] })
}

func describeACLs(all []binding) []string {
	lines := []string{}
	for _, b := range all {
		lines = append(lines, b.String())
	}
	slices.Sort(lines)
	return lines
}
