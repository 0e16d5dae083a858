package users

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// Kafka's limits. The upper one also bounds the cost of a PLAIN login.
const minIterations, maxIterations = 4096, 16384

// The errors of one user in a request.
var (
	ErrNoCredential = errors.New("the user has no such SCRAM credential; check the name and the mechanism")
	ErrDuplicate    = errors.New("the request names the user twice; send separate requests")
	ErrMechanism    = errors.New("unknown SCRAM mechanism; use SCRAM-SHA-256 or SCRAM-SHA-512")
	ErrUnacceptable = errors.New("unacceptable credential")
)

// CredentialChange sets or deletes a credential.
type CredentialChange struct {
	acl.CredentialID
	Delete               bool
	Iterations           int32
	Salt, SaltedPassword []byte
}

// AlterCredentials applies all valid changes or none, and returns the result for each user. As in
// Kafka, a request can change only one credential of a user.
func (s *Session) AlterCredentials(ctx context.Context, changes []CredentialChange) (map[string]error, error) {
	if err := s.allow(acl.Alter); err != nil {
		return nil, err
	}
	var results map[string]error
	err := s.change(ctx, func(e *acl.Edit) (events []broker.Outcome, _ error) {
		results = checkChanges(e.Base, changes)
		for i := range changes {
			if c := &changes[i]; results[c.User] == nil {
				events = append(events, c.apply(e)...)
			}
		}
		return events, nil
	})
	if err != nil {
		return nil, err
	}
	return results, nil
}

// checkChanges returns each user's first error.
func checkChanges(stored *acl.Stored, changes []CredentialChange) map[string]error {
	results := map[string]error{}
	for i := range changes {
		c := &changes[i]
		if earlier, repeated := results[c.User]; !repeated {
			results[c.User] = c.check(stored)
		} else if earlier == nil {
			results[c.User] = ErrDuplicate
		}
	}
	return results
}

func (c *CredentialChange) check(stored *acl.Stored) error {
	switch _, exists := stored.Credentials[c.CredentialID]; {
	case c.User == "" || len(c.User) > acl.MaxFieldBytes:
		return fmt.Errorf("%w: use a user name of 1 to %d bytes", ErrUnacceptable, acl.MaxFieldBytes)
	case !c.Mechanism.Valid():
		return ErrMechanism
	case c.Delete && !exists:
		return ErrNoCredential
	case c.Delete:
		return nil
	case c.Iterations < minIterations || c.Iterations > maxIterations:
		return fmt.Errorf("%w: it has %d iterations; use %d to %d", ErrUnacceptable, c.Iterations, minIterations, maxIterations)
	case len(c.Salt) > acl.MaxFieldBytes:
		return fmt.Errorf("%w: use a salt of at most %d bytes", ErrUnacceptable, acl.MaxFieldBytes)
	case len(c.SaltedPassword) == 0:
		return fmt.Errorf("%w: the salted password is empty; set a password", ErrUnacceptable)
	}
	return nil
}

// apply returns no event if the credential is stored already.
func (c *CredentialChange) apply(e *acl.Edit) []broker.Outcome {
	if c.Delete {
		e.RemoveCredential(c.CredentialID)
		return []broker.Outcome{credentialEvent(eventUserDelete, "deleted", c.CredentialID)}
	}
	if !e.SetCredential(c.CredentialID, c.derive()) {
		return nil
	}
	return []broker.Outcome{credentialEvent(eventUserSet, "set", c.CredentialID)}
}

// derive computes the keys of RFC 5802. The salted password is not kept, because it suffices to log in.
func (c *CredentialChange) derive() acl.Credential {
	newHash := sha256.New
	if c.Mechanism == acl.SHA512 {
		newHash = sha512.New
	}
	key := func(label string) []byte {
		mac := hmac.New(newHash, c.SaltedPassword)
		mac.Write([]byte(label))
		return mac.Sum(nil)
	}
	stored := newHash()
	stored.Write(key("Client Key"))
	return acl.Credential{Iterations: c.Iterations, Salt: c.Salt, StoredKey: stored.Sum(nil), ServerKey: key("Server Key")}
}
