package postgres

import (
	"context"
	"errors"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"
)

var schemaName = regexp.MustCompile(`^[a-z_][a-z0-9_]{0,62}$`)

// ValidateSchema checks a name for Options.Schema.
func ValidateSchema(name string) error {
	if name != "" && (!schemaName.MatchString(name) || strings.HasPrefix(name, "pg_")) {
		return errors.New("use at most 63 lower-case letters, digits and _, and do not start with a digit or pg_")
	}
	return nil
}

// catalogSchemas reads pg_class, which also shows schemas that the role may not use.
const catalogSchemas = `SELECT nspname::text FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
	WHERE relname IN ('goose_db_version', 'settings', 'chain', 'ref', 'marker', 'intent') AND nspname <> $1
	GROUP BY nspname HAVING count(*) = 6 ORDER BY nspname`

// Schemas returns the schema that Open uses with these options, and the other schemas of the
// database that hold a catalog. It changes nothing.
func Schemas(ctx context.Context, opt Options) (used string, others []string, err error) {
	defaultSchema := opt.Schema == ""
	opt = withDefaults(opt)
	used = opt.Schema
	config, err := poolConfig(&opt)
	if err != nil {
		return used, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, defaultAcquireWait)
	defer cancel()
	c, err := pgx.ConnectConfig(ctx, config.ConnConfig)
	if err != nil {
		return used, nil, mapError("open", err)
	}
	defer func() { err = mapError("list schemas", errors.Join(err, c.Close(ctx))) }()
	if defaultSchema {
		if err := c.QueryRow(ctx, misplacedSchema).Scan(&used); err != nil {
			return used, nil, err
		}
	}
	var names []string
	if err := c.QueryRow(ctx, "SELECT ARRAY("+catalogSchemas+")", used).Scan(&names); err != nil {
		return used, nil, err
	}
	for _, name := range names {
		var empty bool
		err := c.QueryRow(ctx, "SELECT count(*) = 0 FROM "+pgx.Identifier{name, "settings"}.Sanitize()).Scan(&empty)
		if err != nil && codeOf(err) != codeNoRight {
			return used, others, err
		}
		if !empty {
			others = append(others, name)
		}
	}
	return used, others, nil
}
