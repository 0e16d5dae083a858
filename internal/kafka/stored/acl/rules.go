package acl

import (
	"net/netip"
	"slices"
)

// Rules is an immutable index of bindings. Nil allows nothing.
type Rules struct {
	bindings []Binding
	tables   map[tableKey]*table
}

type tableKey struct {
	principal string
	of        ResourceType
}

// table has the bindings of one principal for one resource type.
type table struct {
	literal, prefixed map[string][]entry
	prefixLengths     []int // sorted
}

type entry struct {
	host       string
	operation  Operation
	permission Permission
}

// NewRules indexes bindings, and keeps the slice.
func NewRules(bindings []Binding) *Rules {
	r := &Rules{bindings: bindings, tables: map[tableKey]*table{}}
	for _, b := range bindings {
		key := tableKey{b.Principal, b.Resource.Type}
		if r.tables[key] == nil {
			r.tables[key] = &table{literal: map[string][]entry{}, prefixed: map[string][]entry{}}
		}
		r.tables[key].add(b)
	}
	return r
}

func (t *table) add(b Binding) {
	name, e := b.Resource.Name, entry{CanonicalHost(b.Host), b.Operation, b.Permission}
	if b.Pattern == Literal {
		t.literal[name] = append(t.literal[name], e)
		return
	}
	t.prefixed[name] = append(t.prefixed[name], e)
	if i, found := slices.BinarySearch(t.prefixLengths, len(name)); !found {
		t.prefixLengths = slices.Insert(t.prefixLengths, i, len(name))
	}
}

// CanonicalHost spells an IP address as Principal.Host must. ACLs written for Kafka have Java's
// spelling of IPv6 addresses, which differs from Go's.
func CanonicalHost(host string) string {
	address, err := netip.ParseAddr(host)
	if err != nil {
		return host
	}
	return address.Unmap().WithZone("").String()
}

// Bindings returns all bindings. The caller must not change them.
func (r *Rules) Bindings() []Binding {
	if r == nil {
		return nil
	}
	return r.bindings
}

// tablesOf returns the tables that apply to a principal. Either can be nil.
func (r *Rules) tablesOf(p Principal, of ResourceType) [2]*table {
	if r == nil || p.Name == "" {
		return [2]*table{}
	}
	return [2]*table{r.tables[tableKey{p.Name, of}], r.tables[tableKey{AnyUser, of}]}
}

// Allows reports whether a binding allows an operation, and none denies it.
func (r *Rules) Allows(p Principal, op Operation, on Resource) bool {
	v := verdict{host: p.Host, operation: op}
	for _, t := range r.tablesOf(p, on.Type) {
		v.addCovering(t, on.Name, Literal)
	}
	return v.allowed && !v.denied
}

// AllowsAny reports whether an operation is allowed on at least one name of a resource type.
func (r *Rules) AllowsAny(p Principal, op Operation, of ResourceType) bool {
	tables := r.tablesOf(p, of)
	allowsOneOf := func(names map[string][]entry, pattern Pattern) bool {
		for name := range names {
			v := verdict{host: p.Host, operation: op}
			if pattern == Literal && name == Wildcard {
				name = "" // only another wildcard can deny all names
			}
			v.addCovering(tables[0], name, pattern)
			v.addCovering(tables[1], name, pattern)
			if v.allowed && !v.denied {
				return true
			}
		}
		return false
	}
	return slices.ContainsFunc(tables[:], func(t *table) bool {
		return t != nil && (allowsOneOf(t.literal, Literal) || allowsOneOf(t.prefixed, Prefixed))
	})
}

// verdict collects the bindings that apply to one operation from one host.
type verdict struct {
	host            string
	operation       Operation
	allowed, denied bool
}

// addCovering adds the bindings that select a name or, for a prefix, all of its names.
func (v *verdict) addCovering(t *table, name string, pattern Pattern) {
	if t == nil {
		return
	}
	v.add(t.literal[Wildcard])
	if pattern == Literal {
		v.add(t.literal[name])
	}
	for _, length := range t.prefixLengths {
		if length > len(name) {
			return
		}
		v.add(t.prefixed[name[:length]])
	}
}

func (v *verdict) add(entries []entry) {
	for _, e := range entries {
		if e.host != Wildcard && e.host != v.host {
			continue
		}
		named := e.operation == All || e.operation == v.operation
		if e.permission == Deny {
			v.denied = v.denied || named
			continue
		}
		v.allowed = v.allowed || named || implies(e.operation, v.operation)
	}
}

// implies reports whether allowing one operation also allows another. Denying implies nothing.
func implies(allowed, wanted Operation) bool {
	if wanted == DescribeConfigs {
		return allowed == AlterConfigs
	}
	return wanted == Describe && slices.Contains([]Operation{Read, Write, Delete, Alter}, allowed)
}
