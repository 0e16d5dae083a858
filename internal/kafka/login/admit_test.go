package login

import (
	"testing"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

func TestWhichChangesEndASession(t *testing.T) {
	t.Parallel()
	id := acl.CredentialID{User: "alice", Mechanism: acl.SHA256}
	stored := func(key string, lineage uint64) acl.Credential {
		return acl.Credential{StoredKey: []byte(key), Lineage: lineage}
	}
	released := stored("a", 0)
	for name, c := range map[string]struct {
		before, after acl.Credential
		usually, kept string
	}{
		"replaced":              {stored("a", 1), stored("b", 1), "drained", ""},
		"recreated":             {stored("a", 1), stored("b", 3), "revoked", "revoked"},
		"recreated identically": {stored("a", 1), stored("a", 3), "revoked", "revoked"},
		"replaced after 0.5.0":  {released, stored("b", released.ImpliedLineage()), "drained", ""},
		"recreated after 0.5.0": {released, stored("a", 3), "revoked", "revoked"},
		"page written by 0.5.0": {stored("a", 1), released, "", ""},
		"changed by 0.5.0":      {stored("b", 1), released, "drained", "drained"},
	} {
		for keep, want := range map[bool]string{false: c.usually, true: c.kept} {
			s, got := serviceOf(nil), ""
			s.KeepSessions = keep
			s.directory.Set(&acl.Snapshot{Credentials: map[acl.CredentialID]acl.Credential{id: c.before}})
			identity := credential{Credential: c.before, id: id}.identity(Plain)
			_, _, err := s.Admit(*identity, testFrom, func() { got += "revoked" }, func() { got += "drained" })
			must(0, err)
			s.directory.Set(&acl.Snapshot{Credentials: map[acl.CredentialID]acl.Credential{id: c.after}})
			s.revokeReplaced()
			s.revokeReplaced()
			if got != want {
				t.Errorf("%s, with KeepSessions %v: got %q, want %q", name, keep, got, want)
			}
		}
	}
}
