package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/strandline/strandline/catalog"
)

// pooledMaxConns lets five busy processes share PgBouncer's default pool without waiting.
const pooledMaxConns = 4

var errTransactionPooling = fmt.Errorf("%w: the connection pooler is in transaction or statement mode, which loses session settings that Strandline needs; "+
	"set pool_mode = session for this database or user in PgBouncer, or connect to PostgreSQL directly", catalog.ErrInvalid)

// poolModeNext is for a pooler whose mode was changed after Open.
const poolModeNext = "; the connection lost its session, as it does behind a pooler in transaction or statement mode: " +
	"set pool_mode = session in PgBouncer, and restart this process"

// lostSessions reports whether the pooler has stopped keeping sessions. Tables then seem to be
// missing, because search_path is lost.
func (d *DB) lostSessions(ctx context.Context) bool {
	c, err := pgx.ConnectConfig(ctx, d.pool.Config().ConnConfig)
	if err != nil {
		return false
	}
	_, err = detectPooler(ctx, c)
	return errors.Is(errors.Join(err, c.Close(ctx)), errTransactionPooling)
}

// detectPooler reports whether c leads through a pooler, and rejects one that does not keep sessions.
// It sets and prepares nothing, because the server connections may be shared with other applications.
func detectPooler(ctx context.Context, c *pgx.Conn) (pooled bool, err error) {
	pid, err := backendPID(ctx, c)
	if codeOf(err) == codeNoRight {
		return false, nil
	}
	if err != nil || pid == c.PgConn().PID() { // a pooler announces a process ID of its own
		return false, err
	}
	// A transaction pooler either lends our idle backend to a second client, or moves us to another.
	second, err := secondBackendPID(ctx, c.Config())
	switch {
	case ctxErr(err), codeOf(err) == codeTooMany:
		// The pool is full, and our idle backend was not lent out.
	case err != nil:
		return true, err
	case second == pid:
		return true, errTransactionPooling
	}
	for range 8 {
		if now, err := backendPID(ctx, c); err != nil {
			return true, err
		} else if now != pid {
			return true, errTransactionPooling
		}
	}
	return true, nil
}

func backendPID(ctx context.Context, c *pgx.Conn) (pid uint32, err error) {
	err = c.QueryRow(ctx, "SELECT pg_backend_pid()", pgx.QueryExecModeExec).Scan(&pid)
	return pid, err
}

func secondBackendPID(ctx context.Context, config *pgx.ConnConfig) (uint32, error) {
	ctx, cancel := context.WithTimeout(ctx, defaultAcquireWait)
	defer cancel()
	c, err := pgx.ConnectConfig(ctx, config)
	if err != nil {
		return 0, err
	}
	pid, err := backendPID(ctx, c)
	return pid, errors.Join(err, c.Close(ctx))
}

// sharePooler makes connections short-lived. In session mode each one occupies one of the pooler's
// server connections, 20 by default, and other processes wait until one is closed.
func sharePooler(config *pgxpool.Config, acquireWait time.Duration) {
	config.MaxConnIdleTime, config.HealthCheckPeriod = time.Second, 500*time.Millisecond
	config.MaxConnLifetime, config.MaxConnLifetimeJitter = acquireWait/4, acquireWait/4
}
