package postgres

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
)

// When a host dies, PostgreSQL is not told, and the host's transactions keep their locks.
const (
	// abandonedAfter is how long a transaction that blocks others may wait for its client.
	abandonedAfter = 2 * time.Second
	// queuedAbandonedAfter applies just after a session was ended, to transactions older than abandonedAfter.
	// A dead process may have several queued for one lock, and each only goes idle once it has the lock.
	queuedAbandonedAfter = 200 * time.Millisecond
	// idleTimeout is the server's own limit, for when no probe can connect or the roles differ.
	// It does not cover a session that is in the middle of a statement.
	idleTimeout = 5 * time.Second
	// slowMemory is how long a process uses markSlow after it was mistaken for dead.
	slowMemory = time.Minute
)

// markSlow exempts a transaction from endSessions, and extends its idleTimeout.
const markSlow = "SELECT pg_try_advisory_xact_lock_shared(1398035020, 1), set_config('idle_in_transaction_session_timeout', '30s', true)"

// endSessions ends all abandoned writes if one of them blocks a session. It only considers sessions
// of this role that have the first lock of markCurrent, so never an operator's or a migration's.
//
// A commit that waits for the standby is not waiting for its client. If one begins between the check
// and the signal, its client gets no acknowledgement, and DB.confirm protects those who read it.
const endSessions = `WITH marks AS MATERIALIZED (
	SELECT pid, objid FROM pg_locks WHERE locktype = 'advisory' AND classid = 1398035020 AND pid IS NOT NULL
), abandoned AS MATERIALIZED (
	SELECT pid, backend_xid IS NOT NULL AS wrote,
		pid = ANY (ARRAY(SELECT unnest(pg_blocking_pids(pid)) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database())) AS blocks
	FROM pg_stat_activity
	WHERE datname = current_database() AND usename = current_user AND wait_event IN ('ClientRead', 'ClientWrite')
	AND xact_start < statement_timestamp() - $1::int8 * interval '1 ms' AND state_change < statement_timestamp() - $2::int8 * interval '1 ms'
	AND pid IN (SELECT pid FROM marks WHERE objid = 1001) AND pid NOT IN (SELECT pid FROM marks WHERE objid = 1)
)
SELECT count(*) FILTER (WHERE pg_terminate_backend(pid)) FROM abandoned WHERE (blocks OR wrote) AND EXISTS (SELECT FROM abandoned WHERE blocks)`

func (w *watchdog) endAbandoned(ctx context.Context, c *pgx.Conn) error {
	idle := abandonedAfter
	if time.Since(w.endedAt) < abandonedAfter {
		idle = queuedAbandonedAfter
	}
	var ended int
	if err := c.QueryRow(ctx, endSessions, abandonedAfter.Milliseconds(), idle.Milliseconds()).Scan(&ended); err != nil {
		return err
	}
	if ended > 0 {
		w.endedAt = time.Now()
		w.logger.Warn("ended PostgreSQL sessions that held locks for an unresponsive Strandline process; if this repeats, look for an overloaded host", "sessions", ended)
	}
	return nil
}

// noteIfEnded follows every transaction. If the server has hung up on a long one, this process may
// be too slow for the limits above, and its retries must not meet the same end.
func (d *DB) noteIfEnded(c *pgx.Conn, began time.Time, err error) {
	if err == nil || !c.IsClosed() || ctxErr(err) || errors.Is(err, errSilent) {
		return
	}
	if time.Since(began) >= abandonedAfter {
		d.endedAt.Store(new(time.Now()))
	}
}
