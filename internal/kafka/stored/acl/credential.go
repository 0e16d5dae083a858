package acl

import "bytes"

// Mechanism is a SCRAM mechanism.
type Mechanism int8

// The mechanisms.
const (
	SHA256 Mechanism = iota + 1
	SHA512
)

// String returns the mechanism's name in SASL.
func (m Mechanism) String() string { return nameOf(m, SHA256, "SCRAM-SHA-256", "SCRAM-SHA-512") }

// CredentialID names a user's credential for one mechanism.
type CredentialID struct {
	User      string // without UserPrefix
	Mechanism Mechanism
}

// Credential has the derived keys of RFC 5802, which verify a password but cannot replace it.
type Credential struct {
	Iterations                 int32
	Salt, StoredKey, ServerKey []byte
	// Lineage stays the same when a credential is replaced, and changes when it is deleted and created
	// again. A writer can thus tell the two apart although it has not seen every revision.
	// Edit.SetCredential assigns it. It is 0 if release 0.5.0 wrote the credential's page last.
	Lineage uint64
}

// ImpliedLineage is what a replacement inherits from a credential that has no Lineage.
func (c Credential) ImpliedLineage() uint64 { return digest(c.StoredKey) }

func (c Credential) hasKeysOf(o Credential) bool {
	sameFactors := c.Iterations == o.Iterations && bytes.Equal(c.Salt, o.Salt)
	return sameFactors && bytes.Equal(c.StoredKey, o.StoredKey) && bytes.Equal(c.ServerKey, o.ServerKey)
}
