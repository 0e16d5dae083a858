package acl

import "strings"

// These values occur only in filters.
const (
	// Any selects every resource type, pattern, operation or permission.
	Any = 1
	// Match selects the bindings that apply to the filter's name, including prefixes and the wildcard.
	Match Pattern = 2
)

// Filter selects bindings. A nil string selects every value.
type Filter struct {
	Type                  ResourceType
	Pattern               Pattern
	Name, Principal, Host *string
	Operation             Operation
	Permission            Permission
}

// Valid reports whether all of the filter's enumerations are known.
func (f *Filter) Valid() bool {
	return between(f.Type, Any, User) && between(f.Pattern, Any, Prefixed) &&
		between(f.Operation, Any, TwoPhaseCommit) && between(f.Permission, Any, Allow)
}

// Matches compares as Kafka does: All, AnyUser and the wildcard host select only themselves.
func (f *Filter) Matches(b *Binding) bool {
	sameKind := selects(f.Type, b.Resource.Type) && selects(f.Operation, b.Operation) && selects(f.Permission, b.Permission)
	return sameKind && selectsText(f.Principal, b.Principal) && selectsText(f.Host, b.Host) && f.matchesName(b)
}

func (f *Filter) matchesName(b *Binding) bool {
	switch name := b.Resource.Name; {
	case f.Pattern != Match:
		return selects(f.Pattern, b.Pattern) && selectsText(f.Name, name)
	case f.Name == nil:
		return true
	case b.Pattern == Prefixed:
		return strings.HasPrefix(*f.Name, name)
	default:
		return name == *f.Name || name == Wildcard
	}
}

func selects[E ~int8](wanted, value E) bool { return wanted == Any || wanted == value }

func selectsText(wanted *string, value string) bool { return wanted == nil || *wanted == value }
