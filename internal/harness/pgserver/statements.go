//go:build unix

package pgserver

import (
	"bytes"
	"os"
)

// Statements counts the statements in the server's log, BEGIN and COMMIT included. The
// server must run with log_statement=all.
func (s *Server) Statements() (int, error) {
	log, err := os.ReadFile(s.logPath())
	return bytes.Count(log, []byte("LOG:  statement: ")) + bytes.Count(log, []byte("LOG:  execute ")), err
}
