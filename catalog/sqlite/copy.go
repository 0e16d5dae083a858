package sqlite

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
)

// ExportTables lets Strandline's own packages copy the catalog.
func (d *DB) ExportTables(ctx context.Context, sink column.Sink) (at time.Time, err error) {
	err = d.read(ctx, "ExportTables", func(t *tx) error {
		at = t.now
		for _, table := range column.Tables() {
			if err := t.export(table, sink); err != nil {
				return err
			}
		}
		return nil
	})
	return at, err
}

func (t *tx) export(table column.Table, sink column.Sink) error {
	exists, err := t.one("SELECT 1 FROM sqlite_schema WHERE name = ?", []any{table.Name}, new(int64))
	if !exists {
		return err
	}
	insert, err := sink(table)
	if err != nil {
		return err
	}
	return t.query("SELECT "+table.Columns+" FROM "+table.Name, func(scan column.Scan) error {
		values, err := table.Values(scan)
		if err != nil {
			return err
		}
		return insert(values)
	})
}

// The counters of a copy start far above every stored value, because deleted rows may have had higher ones.
const startCounters = `INSERT OR REPLACE INTO counter
 SELECT 'marker', coalesce(max(version), 0) + (1 << 32) FROM marker UNION ALL
 SELECT 'state', coalesce(max(version), 0) + (1 << 32) FROM state UNION ALL
 SELECT 'stream', coalesce(max(id), 0) + (1 << 32) FROM stream`

// ScratchCopy is for Strandline's own packages. It turns a new, unshared database into a disposable
// copy of another catalog, and returns the time of the snapshot. The copy is not durable. It reports
// the source's session, and its shards keep their owners, who cannot renew their leases in it.
func (d *DB) ScratchCopy(ctx context.Context, source column.Exporter) (at time.Time, _ error) {
	session, err := source.Session(ctx)
	if err != nil {
		return at, err
	}
	err = d.write(ctx, "ScratchCopy", func(t *tx) error {
		inUse, err := t.one("SELECT 1 FROM settings", nil, new(int64))
		if err != nil {
			return err
		}
		if inUse {
			return catalog.Invalid("ScratchCopy", "%s is not empty", d.opt.Path)
		}
		if err := t.exec(stateTable); err != nil {
			return err
		}
		at, err = source.ExportTables(ctx, t.refill)
		if err != nil {
			return err
		}
		if err := t.exec(startCounters); err != nil {
			return err
		}
		return t.exec("UPDATE chain SET lease_end = ? WHERE lease_end > ?", column.Nanos(catalog.Parked), column.Nanos(at))
	})
	if err != nil {
		return at, err
	}
	d.copiedSession = &session
	return at, d.writer.c.pragma(ctx, "synchronous = OFF")
}

// refill is a column.Sink.
func (t *tx) refill(table column.Table) (func([]any) error, error) {
	statement := fmt.Sprintf("INSERT INTO %s (%s) VALUES (?%s)", table.Name, table.Columns, strings.Repeat(", ?", table.Width()-1))
	bounded := t.uninterrupted()
	insert := func(values []any) error { return bounded.exec(statement, values...) }
	return insert, t.exec("DELETE FROM " + table.Name)
}

// ownSession is the session while the file is in place.
func (d *DB) ownSession() catalog.Session {
	if d.copiedSession != nil {
		return *d.copiedSession
	}
	return opened
}
