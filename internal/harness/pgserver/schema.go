//go:build unix

package pgserver

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
)

// Schema is a schema behind a URL, which may lead to another server after a failover.
type Schema struct{ DSN, Name string }

// Rows selects the rows of a table in which a column has a value.
type Rows struct{ Table, Column, Value string }

// session runs f on a new connection, whose end rolls back an open transaction.
func (s Schema) session(ctx context.Context, f func(*pgx.Conn) error) error {
	conn, err := pgx.Connect(ctx, s.DSN)
	if err != nil {
		return err
	}
	return errors.Join(f(conn), conn.Close(ctx))
}

// Intercept locks rows until a session of an application waits for a lock. Then it calls f, and releases them.
func (s Schema) Intercept(ctx context.Context, rows Rows, application string, f func()) error {
	const waiting = `SELECT EXISTS (SELECT FROM pg_stat_activity WHERE strpos(application_name, $1) > 0 AND wait_event_type = 'Lock'), pg_stat_clear_snapshot()`
	lock := "SELECT FROM " + pgx.Identifier{s.Name, rows.Table}.Sanitize() + " WHERE " + pgx.Identifier{rows.Column}.Sanitize() + " = $1 FOR UPDATE"
	return s.session(ctx, func(conn *pgx.Conn) error {
		if _, err := conn.Exec(ctx, "BEGIN"); err != nil {
			return err
		}
		if _, err := conn.Exec(ctx, lock, rows.Value); err != nil {
			return err
		}
		err := until(ctx, application+" needs a locked row", func(ctx context.Context) (found bool, err error) {
			err = conn.QueryRow(ctx, waiting, application).Scan(&found, nil)
			return found, err
		})
		if err == nil {
			f()
		}
		return err
	})
}

// Size returns the number of rows in each table, and its KiB including indexes.
func (s Schema) Size(ctx context.Context) (rows, sizesKiB map[string]int64, err error) {
	const list = `SELECT array_agg(relname::text), array_agg(pg_total_relation_size(oid)) FROM pg_class WHERE relkind = 'r' AND relnamespace = $1::text::regnamespace`
	rows, sizesKiB = map[string]int64{}, map[string]int64{}
	err = s.session(ctx, func(conn *pgx.Conn) error {
		var tables []string
		var bytes []int64
		if err := conn.QueryRow(ctx, list, s.Name).Scan(&tables, &bytes); err != nil {
			return err
		}
		for i, table := range tables {
			var n int64
			if err := conn.QueryRow(ctx, "SELECT count(*) FROM "+pgx.Identifier{s.Name, table}.Sanitize()).Scan(&n); err != nil {
				return err
			}
			rows[table], sizesKiB[table] = n, bytes[i]>>10
		}
		return nil
	})
	return rows, sizesKiB, err
}
