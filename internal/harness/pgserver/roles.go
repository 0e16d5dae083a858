//go:build unix

package pgserver

import (
	"context"
	"strconv"
)

// CreateOwner creates a role without a password and makes it the owner of a database.
func (s *Server) CreateOwner(ctx context.Context, role, database string) error {
	return s.exec(ctx, "CREATE ROLE "+role+" LOGIN; ALTER DATABASE "+database+" OWNER TO "+role)
}

// SetPassword changes a role's password, which must not contain a quote.
func (s *Server) SetPassword(ctx context.Context, role, password string) error {
	return s.exec(ctx, "ALTER ROLE "+role+" PASSWORD '"+password+"'")
}

// LimitConnections makes a role's further logins fail as on a server that is full. -1 removes the limit.
func (s *Server) LimitConnections(ctx context.Context, role string, limit int) error {
	return s.exec(ctx, "ALTER ROLE "+role+" CONNECTION LIMIT "+strconv.Itoa(limit))
}
