package acl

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
}
