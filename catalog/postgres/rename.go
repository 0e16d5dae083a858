package postgres

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// relations are the catalog's tables and sequences. Indexes and identity sequences move with their tables.
// The version table is last because every transaction reads it after locking others.
var relations = []string{
	"settings", "topology", "chain", "term", "slot", "stream", "object", "ref",
	"marker", "marker_version", "lease", "intent", "auditor", "audit", "state",
	"mirror_drain", "mirror_key", "mirror_gate", "mirror", "goose_db_version",
}

// Rename moves a catalog's tables to the new schema to, in one transaction and without reading
// them. It reports whether there were any. The old schema keeps its privileges and other contents.
func Rename(ctx context.Context, opt Options, to string) (found bool, err error) {
	defaultSchema := opt.Schema == ""
	opt = withDefaults(opt)
	config, err := poolConfig(&opt)
	if err != nil {
		return false, err
	}
	server, err := inspectServer(ctx, config, opt.Schema, defaultSchema)
	if err != nil {
		return false, err
	}
	opt.Schema, config.ConnConfig.OnNotice = server.schema, nil
	c, err := pgx.ConnectConfig(ctx, config.ConnConfig)
	if err != nil {
		return false, mapError("open", err)
	}
	defer func() { err = errors.Join(err, c.Close(ctx)) }()
	var names []string
	if err := c.QueryRow(ctx, `SELECT array_agg(name) FROM unnest($2::text[]) name WHERE to_regclass(format('%I.%I', $1::text, name)) IS NOT NULL`,
		opt.Schema, relations).Scan(&names); err != nil || len(names) == 0 {
		return false, mapError("rename", err)
	}
	target := pgx.Identifier{to}.Sanitize()
	err = pgx.BeginFunc(ctx, c, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, fmt.Sprintf("SET LOCAL lock_timeout = %d; CREATE SCHEMA %s", opt.LockTimeout.Milliseconds(), target))
		for i := 0; i < len(names) && err == nil; i++ {
			err = outlastDeadlocks(ctx, tx, fmt.Sprintf("ALTER TABLE %s SET SCHEMA %s", pgx.Identifier{opt.Schema, names[i]}.Sanitize(), target))
		}
		return err
	})
	if err == nil {
		return true, nil
	}
	next := "this needs ownership of the tables and CREATE on the database, so otherwise use an empty database or schema"
	if code := codeOf(err); code == codeDeadlock || code == codeLockTimeout {
		next = "stop the processes that use it and try again"
	}
	return false, fmt.Errorf("%w; %s", mapError("move the old catalog to schema "+to, err), next)
}

// deadlockPause lets the transactions that queued behind a failed statement start to wait before
// its retry does, so that PostgreSQL ends them instead.
const deadlockPause = 300 * time.Millisecond

// outlastDeadlocks retries a statement from a savepoint. The transaction keeps its earlier locks,
// so its opponents time out. Starting over would meet new ones for as long as processes run.
func outlastDeadlocks(ctx context.Context, tx pgx.Tx, statement string) error {
	for tries := 1; ; tries++ {
		err := pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, statement)
			return err
		})
		if codeOf(err) != codeDeadlock || tries == conflictTries || !sleep(ctx, deadlockPause) {
			return err
		}
	}
}
