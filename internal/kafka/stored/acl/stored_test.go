package acl

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/memory"
)

func readOf(name string, pattern Pattern) Binding {
	return Binding{Resource{Topic, name}, pattern, "User:a", Wildcard, Read, Allow}
}

func TestFilterSelectsNames(t *testing.T) {
	bindings := []Binding{readOf("ab", Literal), readOf("ab", Prefixed), readOf("a", Prefixed), readOf("a", Literal), readOf("*", Literal), readOf("*", Prefixed)}
	for _, c := range []struct {
		pattern Pattern
		name    *string
		want    string // the indexes of the selected bindings
	}{
		{Any, nil, "012345"},
		{Match, nil, "012345"},
		{Prefixed, nil, "125"},
		{Any, new("ab"), "01"},
		{Literal, new("ab"), "0"},
		{Match, new("ab"), "0124"},
		{Literal, new("*"), "4"},
		{Any, new(""), ""},
	} {
		f, got := Filter{Type: Any, Pattern: c.pattern, Name: c.name, Operation: Any, Permission: Any}, ""
		for i := range bindings {
			if f.Matches(&bindings[i]) {
				got += fmt.Sprint(i)
			}
		}
		if got != c.want {
			t.Errorf("pattern %d selects %q, want %q", c.pattern, got, c.want)
		}
	}
}

func TestEditLimits(t *testing.T) {
	for name, c := range map[string]struct {
		count int
		add   func(e *Edit, name string)
	}{
		"bindings":    {MaxBindings + 1, func(e *Edit, name string) { e.Add(readOf(name, Literal)) }},
		"credentials": {MaxCredentials + 1, func(e *Edit, name string) { e.SetCredential(CredentialID{name, SHA256}, Credential{}) }},
		"bytes":       {maxStoredBytes >> 14, func(e *Edit, name string) { e.Add(readOf(name+strings.Repeat("x", 1<<14), Literal)) }},
	} {
		e := Edit{Base: &Stored{}}
		for i := range c.count {
			c.add(&e, fmt.Sprintf("%06d", i))
		}
		if _, err := e.Changes(); !errors.Is(err, ErrLimit) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A missing page could have held a Deny.
func TestLoadNeedsEveryPage(t *testing.T) {
	state, e := memory.New(memory.Options{}), Edit{Base: &Stored{}}
	e.Add(readOf("a", Literal))
	changes, err := e.Changes()
	if err != nil {
		t.Fatal(err)
	}
	written, err := state.UpdateState(t.Context(), changes[0])
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Load(t.Context(), state, written[0], nil); !errors.Is(err, catalog.ErrCorrupt) {
		t.Fatal(err)
	}
	if got := Restore(map[string][]byte{IndexKey: changes[0].Value}, false); !got.Partial {
		t.Errorf("a rebuild reports %+v", got)
	}
}

const (
	goldenBindings    = "\x01\x02\x03\x03\x03\x00\x01t\x00\x06User:a\x00\x01*"
	goldenCredentials = "\x01\x02\x00\x00\x10\x00\x00\x01u\x00\x01s\x00\x01k\x00\x01v"
	goldenLineage     = "\x01\x02\x00\x00\x00\x00\x00\x01u\x00\x08\x00\x00\x00\x00\x00\x00\x00\x07\x00\x00\x00\x00" +
		"\x02\x00\x00\x10\x00\x00\x01u\x00\x01s\x00\x01k\x00\x01v"
)

func TestStoredFormat(t *testing.T) {
	b, id := readOf("t", Literal), CredentialID{"u", SHA512}
	for want, p := range map[string]page{
		goldenBindings:    {bindings: []Binding{b}},
		goldenCredentials: {credentials: map[CredentialID]Credential{id: {4096, []byte("s"), []byte("k"), []byte("v"), 0}}},
		goldenLineage:     {credentials: map[CredentialID]Credential{id: {4096, []byte("s"), []byte("k"), []byte("v"), 7}}},
	} {
		if got := p.encode(); string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	// With another hash, deletes would miss what is already stored.
	if got := fmt.Sprint(b.page(), id.page(), len(index{}.encode())); got != "4 112 1066" {
		t.Errorf("the pages and the size of the index are %s", got)
	}
}

func FuzzStoredRecords(f *testing.F) {
	f.Add([]byte(goldenBindings))
	f.Add([]byte(goldenCredentials))
	f.Add([]byte(goldenLineage))
	f.Add(index{}.next().encode())
	f.Fuzz(func(t *testing.T, value []byte) {
		if x, err := decodeIndex(value); err == nil && len(value) > 0 && !bytes.Equal(x.encode()[2:], value[2:]) {
			t.Error("the index changes when it is encoded again")
		}
		for _, i := range []int{0, pagesPerKind} {
			p, err := decodePage(i, value)
			if err != nil {
				continue
			}
			again, err := decodePage(i, p.encode())
			again.storedBytes = p.storedBytes
			if err != nil || !reflect.DeepEqual(p, again) {
				t.Errorf("page %d changes when it is encoded again: %v", i, err)
			}
		}
	})
}
