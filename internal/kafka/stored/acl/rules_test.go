package acl

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// modelAllows is the definition of Rules.Allows, without an index.
func modelAllows(all []Binding, p Principal, op Operation, on Resource) (allowed bool) {
	implied := map[Operation]Operation{Read: Describe, Write: Describe, Delete: Describe, Alter: Describe, AlterConfigs: DescribeConfigs}
	for _, b := range all {
		named := b.Resource.Name == on.Name || b.Resource.Name == Wildcard
		if b.Pattern == Prefixed {
			named = strings.HasPrefix(on.Name, b.Resource.Name)
		}
		forCaller := (b.Principal == p.Name || b.Principal == AnyUser) && (b.Host == p.Host || b.Host == Wildcard)
		if !named || !forCaller || b.Resource.Type != on.Type {
			continue
		}
		exact := b.Operation == op || b.Operation == All
		if b.Permission == Deny && exact {
			return false
		}
		if b.Permission == Allow && (exact || implied[b.Operation] == op) {
			allowed = true
		}
	}
	return allowed
}

func anyOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func TestRulesAgreeWithTheModel(t *testing.T) {
	t.Parallel()
	names := []string{"*", "a", "ab", "abc", "a*", "b"}
	probes := []string{"", "z"} // one of every class of names that the bindings can distinguish
	for _, name := range names {
		probes = append(probes, name, name+"z")
	}
	operations := []Operation{All, Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs}
	p, r := Principal{"User:a", "10.0.0.1"}, rand.New(rand.NewPCG(1, 2))
	for range 1000 {
		all := make([]Binding, r.IntN(40))
		for i := range all {
			all[i] = Binding{
				Resource{anyOf(r, Topic, Topic, Group), anyOf(r, names...)},
				anyOf(r, Literal, Prefixed), anyOf(r, p.Name, "User:ab", AnyUser),
				anyOf(r, p.Host, "10.0.0.2", Wildcard), anyOf(r, operations...), anyOf(r, Allow, Deny),
			}
		}
		rules := NewRules(all)
		for _, op := range operations[1:] {
			want := func(name string) bool { return modelAllows(all, p, op, Resource{Topic, name}) }
			for _, name := range probes {
				if got := rules.Allows(p, op, Resource{Topic, name}); got != want(name) {
					t.Fatalf("%v on %q is %v with %v", op, name, got, all)
				}
			}
			if got := rules.AllowsAny(p, op, Topic); got != slices.ContainsFunc(probes, want) {
				t.Fatalf("%v on any topic is %v with %v", op, got, all)
			}
		}
	}
}

func TestRulesNeedAPrincipalAndAcceptJavaAddresses(t *testing.T) {
	t.Parallel()
	on := Resource{Topic, "t"}
	rules := NewRules([]Binding{{on, Literal, AnyUser, "0:0:0:0:0:0:0:1", All, Allow}})
	if !rules.Allows(Principal{"User:a", "::1"}, Read, on) {
		t.Error("another spelling of the address was refused")
	}
	if rules.Allows(Principal{Host: "::1"}, Read, on) {
		t.Error("a caller without a name was allowed")
	}
}
