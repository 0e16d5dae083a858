package users

import (
	"context"
	"slices"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
)

// User describes a SCRAM user without any secret.
type User struct {
	Name        string
	Credentials []CredentialInfo
	// Err is ErrNoCredential or ErrDuplicate if a user that was requested by name cannot be described.
	Err error
}

// CredentialInfo is the public part of a credential.
type CredentialInfo struct {
	Mechanism  acl.Mechanism
	Iterations int32
}

// Listing is all users and ACLs, sorted.
type Listing struct {
	Users []User
	ACLs  []acl.Binding
	// Suspended means that only tokens are admitted until an operator confirms a rebuild's result.
	Suspended bool
}

// List works in every process, also without Run.
func (s *Session) List(ctx context.Context) (Listing, error) {
	stored, err := s.read(ctx, acl.Describe)
	if err != nil {
		return Listing{}, err
	}
	bindings := slices.SortedFunc(slices.Values(stored.Rules.Bindings()), acl.Binding.Compare)
	return Listing{Users: describe(stored, userNames(stored)), ACLs: bindings, Suspended: stored.Suspended()}, nil
}

// DescribeUsers returns each of the named users once, or all users if there are no names.
func (s *Session) DescribeUsers(ctx context.Context, names []string) ([]User, error) {
	stored, err := s.read(ctx, acl.Describe)
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		names = userNames(stored)
	}
	return describe(stored, names), nil
}

func userNames(stored *acl.Stored) (names []string) {
	for id := range stored.Credentials {
		names = append(names, id.User)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func describe(stored *acl.Stored, names []string) (users []User) {
	positions := map[string]int{}
	for _, name := range names {
		if i, repeated := positions[name]; repeated {
			users[i] = User{Name: name, Err: ErrDuplicate}
			continue
		}
		u := User{Name: name}
		for _, m := range []acl.Mechanism{acl.SHA256, acl.SHA512} {
			if c, ok := stored.Credentials[acl.CredentialID{User: name, Mechanism: m}]; ok {
				u.Credentials = append(u.Credentials, CredentialInfo{m, c.Iterations})
			}
		}
		if len(u.Credentials) == 0 {
			u.Err = ErrNoCredential
		}
		positions[name] = len(users)
		users = append(users, u)
	}
	return users
}
