package postgres

import (
	"cmp"
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/catalog"
)

// When a server was started tells it from every other one, from the standby that is
// promoted in its place, and from itself before a restart or a restore. What it does not tell
// is a restore into a server that goes on: an old dump, read into our schema.
const askSession = "SELECT extract(epoch FROM pg_postmaster_start_time())::text"

func (t *tx) session() (s catalog.Session, err error) {
	err = t.c.QueryRow(t.ctx, askSession).Scan(&s)
	return s, err
}

// inSession holds a verb to the session that its caller bound it to, on the connection that
// its transaction runs on, and before the first statement: what is run again after a
// fail-over is so not made where commits are missing.
func (d *DB) inSession(ctx context.Context, verb string, fn func(*tx) error) func(*tx) error {
	return func(t *tx) error {
		// A direct connection cannot outlive its server, so this saves a round trip.
		atConnect := func() catalog.Session { return serverOf(t.c).session }
		if !d.pooled && catalog.CheckSession(ctx, verb, atConnect) == nil {
			return fn(t)
		}
		var queryErr error
		err := catalog.CheckSession(ctx, verb, func() (s catalog.Session) {
			s, queryErr = t.session()
			return s
		})
		if err = cmp.Or(queryErr, err); err != nil {
			return err
		}
		return fn(t)
	}
}

// Session is that of the server which answers now.
func (d *DB) Session(ctx context.Context) (s catalog.Session, err error) {
	err = d.read(ctx, "Session", func(t *tx) error {
		t.queue.Queue(askSession).QueryRow(func(row pgx.Row) error { return row.Scan(&s) })
		return nil
	})
	return s, err
}

// IsStandby reports whether the server is replaying another server's log.
func (d *DB) IsStandby(ctx context.Context) (standby bool, err error) {
	err = d.read(ctx, "IsStandby", func(t *tx) error {
		return t.c.QueryRow(t.ctx, "SELECT pg_is_in_recovery()").Scan(&standby)
	})
	return standby, err
}
