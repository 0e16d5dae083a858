package acl

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
)

// The limits of a deployment. Every writer holds all users and ACLs in memory.
const (
	MaxBindings    = 50_000
	MaxCredentials = 20_000
	maxStoredBytes = 16 << 20
)

// ErrLimit means that a change would exceed one of the limits.
var ErrLimit = errors.New("too many users or ACLs")

// Edit prepares the next revision. Its bindings and credentials must be valid.
type Edit struct {
	Base    *Stored
	changed [pageCount]*page
}

func (e *Edit) page(i int) *page {
	if e.changed[i] == nil {
		e.changed[i] = &page{bindings: slices.Clone(e.Base.pages[i].bindings), credentials: map[CredentialID]Credential{}}
		maps.Copy(e.changed[i].credentials, e.Base.pages[i].credentials)
	}
	return e.changed[i]
}

// Add reports whether the binding is new.
func (e *Edit) Add(b Binding) bool {
	p := e.page(b.page())
	i, found := slices.BinarySearchFunc(p.bindings, b, Binding.Compare)
	if !found {
		p.bindings = slices.Insert(p.bindings, i, b)
	}
	return !found
}

// Remove reports whether the binding existed.
func (e *Edit) Remove(b Binding) bool {
	p := e.page(b.page())
	i, found := slices.BinarySearchFunc(p.bindings, b, Binding.Compare)
	if found {
		p.bindings = slices.Delete(p.bindings, i, i+1)
	}
	return found
}

// SetCredential adds or replaces a credential, and reports whether it differs from the stored one.
func (e *Edit) SetCredential(id CredentialID, c Credential) bool {
	current := cmp.Or(e.changed[id.page()], &e.Base.pages[id.page()])
	old, exists := current.credentials[id]
	switch {
	case !exists:
		c.Lineage = e.Base.Revision() + 1
	case old.hasKeysOf(c):
		return false
	default:
		c.Lineage = cmp.Or(old.Lineage, old.ImpliedLineage())
	}
	e.page(id.page()).credentials[id] = c
	return true
}

// RemoveCredential deletes a credential, if it exists.
func (e *Edit) RemoveCredential(id CredentialID) { delete(e.page(id.page()).credentials, id) }

// Changes returns a transaction that conflicts with every change since Base. It is never empty.
func (e *Edit) Changes() ([]catalog.StateChange, error) {
	next := e.Base.index.next()
	changes := []catalog.StateChange{{Key: IndexKey, Expect: e.Base.version}}
	var before, after usage
	for i, p := range e.changed {
		before.add(&e.Base.pages[i])
		if p == nil {
			after.add(&e.Base.pages[i])
			continue
		}
		value := p.encode()
		p.storedBytes, next.Digests[i] = len(value), digest(value)
		after.add(p)
		changes = append(changes, catalog.StateChange{Key: pageKey(i), Value: value, Expect: catalog.AnyVersion})
	}
	changes[0].Value = next.encode()
	return changes, after.check(before)
}

type usage struct{ bindings, credentials, bytes, largestPage int }

func (u *usage) add(p *page) {
	u.bindings += len(p.bindings)
	u.credentials += len(p.credentials)
	u.bytes += p.storedBytes
	u.largestPage = max(u.largestPage, p.storedBytes)
}

// check refuses only growth, so that a delete always succeeds.
func (u *usage) check(before usage) error {
	switch {
	case u.bindings > max(MaxBindings, before.bindings):
		return fmt.Errorf("%w: the limit is %d ACLs; delete some, or use prefixed ACLs", ErrLimit, MaxBindings)
	case u.credentials > max(MaxCredentials, before.credentials):
		return fmt.Errorf("%w: the limit is %d SCRAM credentials; delete some", ErrLimit, MaxCredentials)
	case u.bytes > max(maxStoredBytes, before.bytes), u.largestPage > catalog.MaxStateValue:
		return fmt.Errorf("%w: they do not fit into %d MiB; delete some, or use shorter names", ErrLimit, maxStoredBytes>>20)
	}
	return nil
}
