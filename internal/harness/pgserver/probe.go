//go:build unix

package pgserver

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
)

// Probe makes the cheapest durable commits that a server offers, as a baseline for benchmarks.
// It is not safe for concurrent use.
type Probe struct{ conn *pgx.Conn }

// OpenProbe connects to the server's first database and creates a table without indexes there.
func (s *Server) OpenProbe(ctx context.Context) (*Probe, error) {
	if err := s.exec(ctx, "CREATE TABLE IF NOT EXISTS probe (data bytea)"); err != nil {
		return nil, err
	}
	conn, err := pgx.Connect(ctx, s.DSN())
	if err != nil {
		return nil, err
	}
	return &Probe{conn}, nil
}

// Commit inserts one row in one round trip.
func (p *Probe) Commit(ctx context.Context, data []byte) error {
	_, err := p.conn.Exec(ctx, "INSERT INTO probe VALUES ($1)", data)
	return err
}

// Close disconnects.
func (p *Probe) Close(ctx context.Context) error { return p.conn.Close(ctx) }

// TableBytes is the size of a table on disk, with its indexes and TOAST data.
func (s *Server) TableBytes(ctx context.Context, database, table string) (size int64, err error) {
	conn, err := pgx.Connect(ctx, DSN(database, s))
	if err != nil {
		return 0, err
	}
	err = conn.QueryRow(ctx, "SELECT pg_total_relation_size($1::text::regclass)", table).Scan(&size)
	return size, errors.Join(err, conn.Close(ctx))
}

// TableRows counts the rows of a table.
func (s *Server) TableRows(ctx context.Context, database, table string) (rows int64, err error) {
	conn, err := pgx.Connect(ctx, DSN(database, s))
	if err != nil {
		return 0, err
	}
	err = conn.QueryRow(ctx, "SELECT count(*) FROM "+pgx.Identifier{table}.Sanitize()).Scan(&rows)
	return rows, errors.Join(err, conn.Close(ctx))
}

// PIDs lists the processes of a running server.
func (s *Server) PIDs() []int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append(childrenOf(s.cmd.Process.Pid), s.cmd.Process.Pid)
}
