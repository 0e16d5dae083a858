//go:build unix

package pgserver

import (
	"bytes"
	"context"
	"os"
)

// Statements counts the statements in the server's log, BEGIN and COMMIT included. The
// server must run with log_statement=all.
func (s *Server) Statements() (int, error) {
	log, err := os.ReadFile(s.logPath())
	return bytes.Count(log, []byte("LOG:  statement: ")) + bytes.Count(log, []byte("LOG:  execute ")), err
}

// CountingCalls returns the settings that Calls needs. They cost far less than logging each statement.
func CountingCalls() map[string]string {
	return map[string]string{"shared_preload_libraries": "pg_stat_statements"}
}

// Calls counts the statements that a database has completed, BEGIN and COMMIT included.
func (s *Server) Calls(ctx context.Context, database string) (n int64, err error) {
	if err := s.exec(ctx, "CREATE EXTENSION IF NOT EXISTS pg_stat_statements"); err != nil {
		return 0, err
	}
	err = s.query(ctx, &n, "SELECT coalesce(sum(calls), 0)::bigint FROM pg_stat_statements(false) JOIN pg_database d ON d.oid = dbid WHERE datname = $1", database)
	return n, err
}
