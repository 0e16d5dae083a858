package postgres

import (
	"cmp"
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
	"set pool_mode = session for this database or user in PgBouncer, or connect to PostgreSQL directly; if the proxy does keep sessions, add pooler=session to the DSN", catalog.ErrInvalid)

// poolModeNext is for a pooler whose mode was changed after Open.
const poolModeNext = "; the connection lost its session, as it does behind a pooler in transaction or statement mode: " +
	"set pool_mode = session in PgBouncer, and restart this process"

// poolerSetting is the DSN's pooler parameter.
type poolerSetting string

const (
	poolerAuto    poolerSetting = "auto"
	poolerNone    poolerSetting = "none"
	poolerSession poolerSetting = "session"
)

// takePoolerSetting removes the parameter from those that are sent to the server.
func takePoolerSetting(params map[string]string) (poolerSetting, error) {
	setting := cmp.Or(poolerSetting(params["pooler"]), poolerAuto)
	delete(params, "pooler")
	if setting != poolerAuto && setting != poolerNone && setting != poolerSession {
		return "", catalog.Invalid("Open", "DSN: pooler=%s: use auto, none or session", string(setting))
	}
	return setting, nil
}

// resolve reports whether c shares a pool of server connections with other clients.
func (s poolerSetting) resolve(ctx context.Context, c *pgx.Conn) (pooled bool, err error) {
	if s == poolerAuto {
		return detectPooler(ctx, c)
	}
	return s == poolerSession, nil
}

// lostSessions reports whether the pooler has stopped keeping sessions. Tables then seem to be
// missing, because search_path is lost.
func (d *DB) lostSessions(ctx context.Context) bool {
	config := d.pool.Config()
	if config.BeforeConnect(ctx, config.ConnConfig) != nil {
		return false
	}
	c, err := pgx.ConnectConfig(ctx, config.ConnConfig)
	if err != nil {
		return false
	}
	_, err = detectPooler(ctx, c)
	return errors.Is(errors.Join(err, c.Close(ctx)), errTransactionPooling)
}

// detectPooler reports whether c leads through a pooler, and rejects one that does not keep sessions.
// It prepares nothing and sets nothing that has an effect, because the server connections may be shared with other applications.
func detectPooler(ctx context.Context, c *pgx.Conn) (pooled bool, err error) {
	pid, err := backendPID(ctx, c)
	if codeOf(err) == codeNoRight {
		return false, nil
	}
	if err != nil || pid == c.PgConn().PID() { // a proxy announces a process ID of its own
		return false, err
	}
	// Some proxies share a backend only until its client sets something, as prepareConn does.
	if _, err := c.Exec(ctx, "SET strandline.probe = on"); err != nil && codeOf(err) == "" {
		return true, err
	}
	if pid, err = backendPID(ctx, c); err != nil {
		return true, err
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
	return second == 0 || backendSurvives(ctx, c, second), nil
}

// backendExitWait is how long a proxy that does not pool gets to close a server connection.
const backendExitWait = time.Second

// backendSurvives reports whether a backend outlives its client, which has just disconnected.
// In doubt it reports true, because treating a proxy as a pooler only costs reconnections.
func backendSurvives(ctx context.Context, c *pgx.Conn, pid uint32) bool {
	for end := time.Now().Add(backendExitWait); ; {
		var query string
		err := c.QueryRow(ctx, fmt.Sprint("SELECT query FROM pg_stat_activity WHERE pid = ", pid), pgx.QueryExecModeExec).Scan(&query)
		if errors.Is(err, pgx.ErrNoRows) {
			return false
		}
		// Another query is the pooler's reset, or that of the next client.
		if err != nil || query != askPID || time.Now().After(end) || !sleep(ctx, 10*time.Millisecond) {
			return true
		}
	}
}

const askPID = "SELECT pg_backend_pid()"

func backendPID(ctx context.Context, c *pgx.Conn) (pid uint32, err error) {
	err = c.QueryRow(ctx, askPID, pgx.QueryExecModeExec).Scan(&pid)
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
