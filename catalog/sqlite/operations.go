package sqlite

import (
	"context"
	"time"

	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/internal/catalog/serial"
)

// operations are the methods that DB shares with the simulator's catalog. The alias keeps the
// embedded field unexported.
type operations = serial.Catalog

func (d *DB) newOperations() operations {
	return serial.New(serial.Config{Read: withRows(d.read), Write: withRows(d.write), WindowRefs: d.opt.WindowRefs})
}

func withRows(transact func(context.Context, string, func(*tx) error) error) serial.Transact {
	return func(ctx context.Context, op string, body func(serial.Rows) error) error {
		return transact(ctx, op, func(t *tx) error { return body(t) })
	}
}

func (t *tx) Now() time.Time { return t.now }

// each passes the rows of a query to visit, until that returns true.
func each[T any](t *tx, decode func(column.Scan) (T, error), visit func(*T) (stop bool), q string, args ...any) error {
	var row T
	return t.query(q, func(scan column.Scan) (err error) {
		if row, err = decode(scan); err != nil {
			return err
		}
		if visit(&row) {
			return errStop
		}
		return nil
	}, args...)
}

// all returns the rows of a query.
func all[T any](t *tx, decode func(column.Scan) (T, error), q string, args ...any) (rows []T, _ error) {
	err := each(t, decode, func(row *T) (stop bool) {
		rows = append(rows, *row)
		return false
	}, q, args...)
	if err != nil {
		return nil, err
	}
	return rows, nil
}

// first returns the row of a query for at most one, or nil.
func first[T any](t *tx, decode func(column.Scan) (T, error), q string, args ...any) (*T, error) {
	rows, err := all(t, decode, q, args...)
	return column.One(rows), err
}

func scanString(scan column.Scan) (s string, err error) {
	err = scan(&s)
	return s, err
}
