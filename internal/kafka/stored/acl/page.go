package acl

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/strandline/strandline/internal/catalog/statetable"
)

// Bindings and credentials are hashed into a fixed number of pages, so that a change of any size is
// one transaction, and a small one rewrites little. A page is never deleted: the journal's periodic
// entries would not record that.
const (
	pagesPerKind = 64
	pageCount    = 2 * pagesPerKind
	pageFormat   = 1
	lineageBytes = 8
)

// page is one state record. The first pagesPerKind have bindings, and the others have credentials.
type page struct {
	bindings    []Binding // sorted
	credentials map[CredentialID]Credential
	storedBytes int
}

func pageKey(index int) string { return fmt.Sprintf("%spage/%02x", statetable.KafkaAccess, index) }

func (b Binding) page() int { return int(xxhash.Sum64(appendBinding(nil, b)) % pagesPerKind) }

func (id CredentialID) page() int {
	return pagesPerKind + int(xxhash.Sum64String(id.User)%pagesPerKind)
}

// Compare orders bindings by their resource and pattern first.
func (b Binding) Compare(o Binding) int {
	return cmp.Or(cmp.Compare(b.Resource.Type, o.Resource.Type), cmp.Compare(b.Resource.Name, o.Resource.Name), cmp.Compare(b.Pattern, o.Pattern),
		cmp.Compare(b.Principal, o.Principal), cmp.Compare(b.Host, o.Host), cmp.Compare(b.Operation, o.Operation), cmp.Compare(b.Permission, o.Permission))
}

// Compare orders credentials by their user first.
func (id CredentialID) Compare(o CredentialID) int {
	return cmp.Or(cmp.Compare(id.User, o.User), cmp.Compare(id.Mechanism, o.Mechanism))
}

// encode does not use JSON, which would alter a name that is not UTF-8.
func (p *page) encode() []byte {
	out := []byte{pageFormat}
	for _, b := range p.bindings {
		out = appendBinding(out, b)
	}
	for _, id := range slices.SortedFunc(maps.Keys(p.credentials), CredentialID.Compare) {
		c := p.credentials[id]
		if c.Lineage != 0 {
			// Release 0.5.0 refuses new fields, but ignores all except the last entry of an ID.
			out = appendCredential(out, id, Credential{Salt: binary.BigEndian.AppendUint64(nil, c.Lineage)})
		}
		out = appendCredential(out, id, c)
	}
	return out
}

func appendCredential(out []byte, id CredentialID, c Credential) []byte {
	out = binary.BigEndian.AppendUint32(append(out, byte(id.Mechanism)), uint32(c.Iterations))
	return appendFields(out, []byte(id.User), c.Salt, c.StoredKey, c.ServerKey)
}

func appendBinding(out []byte, b Binding) []byte {
	out = append(out, byte(b.Resource.Type), byte(b.Pattern), byte(b.Operation), byte(b.Permission))
	return appendFields(out, b.Resource.Name, b.Principal, b.Host)
}

func appendFields[T string | []byte](out []byte, fields ...T) []byte {
	for _, f := range fields {
		out = append(binary.BigEndian.AppendUint16(out, uint16(len(f))), f...)
	}
	return out
}

// decodePage returns an empty page for a missing record.
func decodePage(index int, value []byte) (page, error) {
	p := page{credentials: map[CredentialID]Credential{}, storedBytes: len(value)}
	if len(value) == 0 {
		return p, nil
	}
	r := pageReader{rest: value[1:], failed: value[0] != pageFormat}
	for len(r.rest) > 0 && !r.failed {
		if index < pagesPerKind {
			p.bindings = append(p.bindings, r.binding())
			continue
		}
		id, c := r.credential()
		if lineage := p.credentials[id].Salt; len(lineage) == lineageBytes {
			c.Lineage = binary.BigEndian.Uint64(lineage)
		}
		p.credentials[id] = c
	}
	if r.failed || !slices.IsSortedFunc(p.bindings, Binding.Compare) {
		return page{}, statetable.Unreadable(pageKey(index))
	}
	return p, nil
}

// pageReader returns zeros beyond the end of its input.
type pageReader struct {
	rest   []byte
	failed bool
}

func (r *pageReader) take(n int) (taken []byte) {
	if n > len(r.rest) {
		r.rest, r.failed = nil, true
		return make([]byte, n)
	}
	taken, r.rest = r.rest[:n:n], r.rest[n:]
	return taken
}

func (r *pageReader) field() []byte { return r.take(int(binary.BigEndian.Uint16(r.take(2)))) }

func (r *pageReader) binding() Binding {
	kind := r.take(4)
	b := Binding{
		Resource: Resource{ResourceType(kind[0]), string(r.field())}, Principal: string(r.field()), Host: string(r.field()),
		Pattern: Pattern(kind[1]), Operation: Operation(kind[2]), Permission: Permission(kind[3]),
	}
	r.failed = r.failed || b.Validate() != nil
	return b
}

func (r *pageReader) credential() (CredentialID, Credential) {
	fixed := r.take(5)
	id := CredentialID{User: string(r.field()), Mechanism: Mechanism(fixed[0])}
	r.failed = r.failed || !id.Mechanism.Valid()
	return id, Credential{Iterations: int32(binary.BigEndian.Uint32(fixed[1:])), Salt: r.field(), StoredKey: r.field(), ServerKey: r.field()}
}
