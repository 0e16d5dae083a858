package postgres

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// relations are the catalog's tables and sequences. Indexes and identity sequences move with their tables.
var relations = []string{
	"goose_db_version", "settings", "topology", "chain", "term", "slot", "stream", "object", "ref",
	"marker", "marker_version", "lease", "intent", "auditor", "audit", "state",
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
	server, err := inspectServer(ctx, config.ConnConfig, opt.Schema, defaultSchema)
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
	script := fmt.Sprintf("SET LOCAL lock_timeout = %d; CREATE SCHEMA %s", opt.LockTimeout.Milliseconds(), target)
	for _, name := range names {
		script += fmt.Sprintf("; ALTER TABLE %s SET SCHEMA %s", pgx.Identifier{opt.Schema, name}.Sanitize(), target)
	}
	for tries := 1; ; tries++ { // a running process can deadlock with it
		if _, err = c.Exec(ctx, script); err == nil {
			return true, nil
		}
		if !conflicted(err) || tries == conflictTries {
			return false, fmt.Errorf("%w; this needs ownership of the tables and CREATE on the database, so otherwise use an empty database or schema",
				mapError("move the old catalog to schema "+to, err))
		}
	}
}
