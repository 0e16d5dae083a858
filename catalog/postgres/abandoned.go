package postgres

import (
	"context"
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
)

// endSessions ends all abandoned writes if one of them blocks a session. It only considers sessions
// of this login that have the first lock of markCurrent, so never an operator's or a migration's.
// The locks of markSlow and markExempt extend or lift the limits.
//
// A commit that waits for the standby is not waiting for its client. If one begins between the check
// and the signal, its client gets no acknowledgement, and DB.confirm protects those who read it.
const endSessions = `WITH marks AS MATERIALIZED (
	SELECT pid, objid FROM pg_locks WHERE locktype = 'advisory' AND classid = 1398035020 AND pid IS NOT NULL
), abandoned AS MATERIALIZED (
	SELECT pid, backend_xid IS NOT NULL AS wrote,
		pid = ANY (ARRAY(SELECT unnest(pg_blocking_pids(pid)) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database())) AS blocks
	FROM pg_stat_activity,
		LATERAL (SELECT interval '1 ms' * CASE WHEN pid IN (SELECT pid FROM marks WHERE objid = 2) THEN $3::int8 ELSE 1 END) AS pace(unit)
	WHERE datname = current_database() AND usename = current_user AND wait_event IN ('ClientRead', 'ClientWrite')
	AND xact_start < statement_timestamp() - $1::int8 * unit AND state_change < statement_timestamp() - $2::int8 * unit
	AND pid IN (SELECT pid FROM marks WHERE objid = 1001) AND pid NOT IN (SELECT pid FROM marks WHERE objid = 1)
)
SELECT count(*) FILTER (WHERE pg_terminate_backend(pid)) FROM abandoned WHERE (blocks OR wrote) AND EXISTS (SELECT FROM abandoned WHERE blocks)`

func (w *watchdog) endAbandoned(ctx context.Context, c *pgx.Conn) error {
	idle := abandonedAfter
	if time.Since(w.endedAt) < abandonedAfter {
		idle = queuedAbandonedAfter
	}
	var ended int
	err := queryActivity(ctx, c, asLoginRole, func(b *pgx.Batch) {
		b.Queue(endSessions, abandonedAfter.Milliseconds(), idle.Milliseconds(), slowFactor).QueryRow(func(row pgx.Row) error { return row.Scan(&ended) })
	})
	if err != nil {
		return err
	}
	if ended > 0 {
		w.endedAt = time.Now()
		w.logger.Warn("ended PostgreSQL sessions that held locks for an unresponsive Strandline process; if this repeats, look for an overloaded host", "sessions", ended)
	}
	return nil
}
