package postgres

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// replaceFacts returns whether a schema exists, whether it has a catalog's tables, and whether
// the role lacks ownership of any of them.
const replaceFacts = `SELECT EXISTS (SELECT FROM pg_namespace WHERE nspname = $1), count(*) > 0, count(*) FILTER (WHERE NOT pg_has_role(relowner, 'USAGE')) > 0
	FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace WHERE nspname = $1 AND relname = ANY ($2::text[])`

// CheckReplace fails if the role could not Rename the catalog and then create a new one with
// Open. It changes nothing and does not lock the catalog's tables.
func CheckReplace(ctx context.Context, opt Options) (err error) {
	defaultSchema := opt.Schema == ""
	opt = withDefaults(opt)
	config, err := poolConfig(&opt)
	if err != nil {
		return err
	}
	server, err := inspectServer(ctx, config, opt.Schema, defaultSchema)
	if err != nil {
		return err
	}
	c, err := pgx.ConnectConfig(ctx, config.ConnConfig)
	if err != nil {
		return mapError("open", err)
	}
	defer func() { err = errors.Join(err, c.Close(ctx)) }()
	var hasSchema, hasTables, notOwner bool
	if err := c.QueryRow(ctx, replaceFacts, server.schema, relations).Scan(&hasSchema, &hasTables, &notOwner); err != nil {
		return mapError("check privileges", err)
	}
	if notOwner {
		return fmt.Errorf("the role does not own the tables in schema %s, so it cannot move them; connect as their owner, or use an empty database or schema", server.schema)
	}
	probe, script := "strandline_check_"+rand.Text(), "BEGIN;"
	if hasTables || !hasSchema {
		script += "CREATE SCHEMA " + pgx.Identifier{probe}.Sanitize() + ";"
	}
	if hasSchema {
		script += "CREATE TABLE " + pgx.Identifier{server.schema, probe}.Sanitize() + " ();"
	}
	_, err = c.Exec(ctx, script+"ROLLBACK")
	if codeOf(err) == codeNoRight {
		return fmt.Errorf("%w; the role needs CREATE on the database and on schema %s, or only on the schema if that exists and is empty", err, server.schema)
	}
	return mapError("check privileges", err)
}
