package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// PostgreSQL shows a session's waits to the role that it logged in as, and lets that role end it. After
// SET ROLE, a session therefore cannot see its siblings. These statements undo that for one transaction.
const (
	asLoginRole = "SELECT set_config('role', 'none', true) WHERE current_user <> session_user"
	// asObserver keeps a role that sees all sessions, because the login may not inherit that right.
	asObserver = asLoginRole + " AND NOT pg_has_role('pg_read_all_stats', 'USAGE')"
)

// queryActivity runs a query of pg_stat_activity after one of those statements, in the same round trip.
// The connection must not be in a transaction.
func queryActivity(ctx context.Context, c *pgx.Conn, role string, queue func(*pgx.Batch)) error {
	var b pgx.Batch
	b.Queue(role)
	queue(&b)
	return c.SendBatch(ctx, &b).Close()
}
