package login

import (
	"crypto/hmac"
	"crypto/sha256"

	"github.com/xdg-go/scram"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// CredentialVersion identifies a stored credential until it is replaced.
type CredentialVersion struct {
	ID     acl.CredentialID
	Digest [sha256.Size]byte
	// Lineage and ImpliedLineage are those of the acl.Credential. A replacement has one of them.
	Lineage, ImpliedLineage uint64
}

// fate is what has happened to a version of a credential.
type fate int

const (
	unchanged fate = iota
	replaced
	replacedOrRecreated // by release 0.5.0, which does not record the difference
	deleted             // and possibly created again
)

func (v CredentialVersion) fateIn(snapshot *acl.Snapshot) fate {
	stored, exists := snapshot.Credentials[v.ID]
	hasLineage := stored.Lineage != 0
	recreated := hasLineage && stored.Lineage != v.Lineage && stored.Lineage != v.ImpliedLineage
	switch {
	case !exists || recreated:
		return deleted
	case sha256.Sum256(stored.StoredKey) == v.Digest:
		return unchanged
	case hasLineage:
		return replaced
	}
	return replacedOrRecreated
}

func (v CredentialVersion) isIn(snapshot *acl.Snapshot) bool { return v.fateIn(snapshot) == unchanged }

// credential is what a login is checked against: a stored credential or a decoy.
type credential struct {
	acl.Credential
	id    acl.CredentialID
	decoy bool
}

// lookUp makes the decoy for a user who exists too, so that both cases take the same time.
func (e *Exchange) lookUp(snapshot *acl.Snapshot, id acl.CredentialID) credential {
	decoy := e.service.decoys.of(snapshot).credential(id)
	if stored, ok := snapshot.Credentials[id]; ok {
		e.knownUser = id.User
		return credential{Credential: stored, id: id}
	}
	return credential{Credential: decoy, id: id, decoy: true}
}

func (c credential) version() CredentialVersion {
	return CredentialVersion{ID: c.id, Digest: sha256.Sum256(c.StoredKey), Lineage: c.Lineage, ImpliedLineage: c.ImpliedLineage()}
}

func (c credential) identity(m Mechanism) *Identity {
	return &Identity{Mechanism: m, Principal: acl.UserPrefix + c.id.User, Credential: c.version()}
}

func (c credential) factors() scram.KeyFactors {
	return scram.KeyFactors{Salt: string(c.Salt), Iters: int(c.Iterations)}
}

// matches runs PBKDF2. Like Kafka, it takes the password's bytes as they are, without SASLprep.
func (c credential) matches(password string) bool {
	client, err := hashOf(c.id.Mechanism).NewClientUnprepped(c.id.User, password, "")
	if err != nil {
		return false
	}
	derived, err := client.GetStoredCredentialsWithError(c.factors())
	return err == nil && hmac.Equal(derived.StoredKey, c.StoredKey) && !c.decoy
}

func hashOf(m acl.Mechanism) scram.HashGeneratorFcn {
	if m == acl.SHA512 {
		return scram.SHA512
	}
	return scram.SHA256
}

func keyedHash(hash scram.HashGeneratorFcn, key []byte, text string) []byte {
	mac := hmac.New(hash, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}
