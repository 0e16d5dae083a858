//go:build unix

package pgserver

import (
	"context"
	"path/filepath"
)

// Recreate replaces a database with an empty one and disconnects its clients.
func (s *Server) Recreate(ctx context.Context, database string) error {
	if err := s.exec(ctx, "DROP DATABASE IF EXISTS "+database+" WITH (FORCE)"); err != nil {
		return err
	}
	return s.exec(ctx, "CREATE DATABASE "+database)
}

// Backup dumps a database, replacing its previous backup.
func (s *Server) Backup(ctx context.Context, database string) error {
	return s.runTool(ctx, "pg_dump", "--dbname", DSN(database, s), "--format", "custom", "--file", filepath.Join(s.dir, database+".dump"))
}

// Restore replaces a database with its latest backup.
func (s *Server) Restore(ctx context.Context, database string) error {
	if err := s.Recreate(ctx, database); err != nil {
		return err
	}
	return s.runTool(ctx, "pg_restore", "--dbname", DSN(database, s), "--single-transaction", filepath.Join(s.dir, database+".dump"))
}
