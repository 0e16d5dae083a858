package httpapi

import (
	"errors"
	"net/http"

	"github.com/strandline/strandline/internal/kafka/stored/acl"
	"github.com/strandline/strandline/internal/server/access"
)

type usersResponse struct {
	Enabled   bool        `json:"enabled"`
	Suspended bool        `json:"suspended"`
	Users     []userEntry `json:"users"`
	ACLs      []aclEntry  `json:"acls"`
}

type userEntry struct {
	Name       string           `json:"name"`
	Iterations map[string]int32 `json:"iterations"` // by mechanism
}

type aclEntry struct {
	Principal    string `json:"principal"`
	Permission   string `json:"permission"`
	Operation    string `json:"operation"`
	ResourceType string `json:"resource_type"`
	PatternType  string `json:"pattern_type"`
	ResourceName string `json:"resource_name"`
	Host         string `json:"host"`
}

// listUsers serves only the superuser, which package users enforces.
func (s *server) listUsers(w http.ResponseWriter, r *http.Request) (usersResponse, error) {
	out := usersResponse{Enabled: s.Stack.Users.Enabled(), Users: []userEntry{}, ACLs: []aclEntry{}}
	if !out.Enabled {
		return out, nil
	}
	listing, err := s.Stack.Users.For(s.session(w, r)).List(r.Context())
	if errors.Is(err, access.ErrForbidden) {
		w.Header().Set("WWW-Authenticate", `Bearer realm="strandline", error="insufficient_scope", scope="append read admin"`)
	}
	if err != nil {
		return usersResponse{}, err
	}
	out.Suspended = listing.Suspended
	for _, user := range listing.Users {
		entry := userEntry{Name: user.Name, Iterations: map[string]int32{}}
		for _, credential := range user.Credentials {
			entry.Iterations[credential.Mechanism.String()] = credential.Iterations
		}
		out.Users = append(out.Users, entry)
	}
	for _, binding := range listing.ACLs {
		out.ACLs = append(out.ACLs, aclOut(binding))
	}
	return out, nil
}

func aclOut(b acl.Binding) aclEntry {
	return aclEntry{
		Principal:    b.Principal,
		Permission:   b.Permission.String(),
		Operation:    b.Operation.String(),
		ResourceType: b.Resource.Type.String(),
		PatternType:  b.Pattern.String(),
		ResourceName: b.Resource.Name,
		Host:         b.Host,
	}
}
