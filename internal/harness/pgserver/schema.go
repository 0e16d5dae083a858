//go:build unix

package pgserver

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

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

// SizesKiB returns the size of each table, including its indexes.
func (s Schema) SizesKiB(ctx context.Context) (sizes map[string]int64, err error) {
	err = s.session(ctx, func(conn *pgx.Conn) error {
		return conn.QueryRow(ctx, "SELECT json_object_agg(relname, pg_total_relation_size(oid) >> 10)"+fromTables, s.Name).Scan(&sizes)
	})
	return sizes, err
}

const fromTables = " FROM pg_class WHERE relkind = 'r' AND relnamespace = $1::text::regnamespace"

// Snapshot is all tables of a schema at one moment.
type Snapshot struct {
	At     time.Time
	Counts map[string]int
	// JSON maps each table's name to its rows, which have only the requested columns.
	JSON []byte
}

// Snapshot takes the names of the columns to read, by table.
func (s Schema) Snapshot(ctx context.Context, columns map[string][]string) (Snapshot, error) {
	snapshot := Snapshot{Counts: map[string]int{}}
	err := s.session(ctx, func(conn *pgx.Conn) (err error) {
		if _, err := conn.Exec(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY"); err != nil {
			return err
		}
		var tables []string
		if err := conn.QueryRow(ctx, "SELECT now(), array_agg(relname::text)"+fromTables, s.Name).Scan(&snapshot.At, &tables); err != nil {
			return err
		}
		contents := map[string]json.RawMessage{}
		for _, table := range tables {
			query := fmt.Sprintf("SELECT count(*), json_agg(r) FROM (SELECT %s FROM %s) r", strings.Join(columns[table], ", "), pgx.Identifier{s.Name, table}.Sanitize())
			var count int
			var rows []byte
			if err := conn.QueryRow(ctx, query).Scan(&count, &rows); err != nil {
				return fmt.Errorf("read table %s: %w", table, err)
			}
			snapshot.Counts[table], contents[table] = count, rows
		}
		snapshot.JSON, err = json.Marshal(contents)
		return err
	})
	return snapshot, err
}
