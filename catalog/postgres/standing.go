package postgres

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/catalog"
)

// standing demands a schema that an earlier Open made: ErrNotFound without one. readOnly:
// and of just this build's version, since nobody is going to bring it up.
func standing(schema string, have int64, readOnly bool) error {
	switch {
	case have == 0:
		return fmt.Errorf("%w: catalog: the database has no schema %s", catalog.ErrNotFound, schema)
	case have > mirrorVersion:
		return newer(schema, have)
	case readOnly && have < schemaVersion:
		return fmt.Errorf("%w: schema %s of the catalog has version %d, this build reads %d: start a writer or an auditor of this version once to migrate it",
			catalog.ErrInvalid, schema, have, schemaVersion)
	}
	return nil
}

// syncsLog is also true on Neon, which turns fsync off because its storage service makes the log durable.
const syncsLog = "current_setting('fsync')::bool OR coalesce(current_setting('neon.timeline_id', true), '') <> ''"

// serverInfo is what Open learns before it changes anything.
type serverInfo struct {
	pooled, fsync bool
	schema        string
	version       int64 // 0: the schema has no catalog
}

func (s serverInfo) warn(opt *Options) {
	if s.schema != opt.Schema {
		opt.Logger.Warn("an earlier version created the catalog in another schema, through a pooler that ignored search_path; set --catalog-schema to it", "schema", s.schema)
	}
	if !s.fsync && !opt.ReadOnly {
		opt.Logger.Warn("PostgreSQL has fsync = off, so a power failure can corrupt the catalog; set it to on")
	}
}

// inspectServer retries while the server is unreachable.
func inspectServer(ctx context.Context, config *connConfig, schema string, defaultSchema bool) (serverInfo, error) {
	var away backoff
	var refusal error
	for {
		info := serverInfo{schema: schema}
		err := info.read(ctx, config, defaultSchema)
		if codeOf(err) != "" {
			refusal = err
		} else if refusal != nil && timedOut(err) {
			err = refusal // says more than the deadline that cut a retry short
		}
		if !gone(err) {
			return info, mapError("open", err)
		}
		if wait := away.next(goneFirst, goneWait); away.spent > goneFor || !sleep(ctx, wait) {
			return info, mapError("open", err)
		}
	}
}

// misplacedSchema finds the catalog that an earlier version created through a pooler that dropped
// search_path: the default schema exists but is empty, and the tables are on the role's own path.
const misplacedSchema = `SELECT coalesce((SELECT current_schema()::text
	WHERE to_regnamespace('` + DefaultSchema + `') IS NOT NULL AND to_regclass('` + DefaultSchema + `.goose_db_version') IS NULL
	AND (SELECT count(to_regclass(quote_ident(current_schema()) || '.' || name)) = 5
		FROM unnest(ARRAY['goose_db_version', 'chain', 'ref', 'marker', 'intent']) name)), '` + DefaultSchema + `')`

func (s *serverInfo) read(ctx context.Context, config *connConfig, defaultSchema bool) (err error) {
	c, err := pgx.ConnectConfig(ctx, config.login())
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, defaultStatementTimeout)
	defer cancel()
	defer func() { err = errors.Join(err, c.Close(ctx)) }()
	if s.pooled, err = config.pooler.resolve(ctx, c); err != nil {
		return err
	}
	if defaultSchema {
		if err := c.QueryRow(ctx, misplacedSchema).Scan(&s.schema); err != nil {
			return err
		}
	}
	var exists bool
	table := pgx.Identifier{s.schema, "goose_db_version"}.Sanitize()
	if err := c.QueryRow(ctx, "SELECT to_regclass($1) IS NOT NULL, "+syncsLog, table).Scan(&exists, &s.fsync); err != nil || !exists {
		return err
	}
	if err := c.QueryRow(ctx, "SELECT coalesce(max(version_id), 0) FROM "+table+" WHERE "+applied).Scan(&s.version); err != nil || s.version > 0 {
		return err
	}
	var hidden bool
	if err := c.QueryRow(ctx, "SELECT row_security_active($1::text)", table).Scan(&hidden); err != nil || !hidden {
		return err
	}
	return errRowSecurity
}

func timedOut(err error) bool {
	var network net.Error
	return errors.As(err, &network) && network.Timeout()
}
