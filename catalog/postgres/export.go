package postgres

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/strandline/strandline/internal/catalog/column"
)

// exportPage keeps each statement, and each pause between two, far below its timeout.
const exportPage = 5000

// ExportTables lets Strandline's own packages copy the catalog. It leaves out the mirror.
func (d *DB) ExportTables(ctx context.Context, sink column.Sink) (at time.Time, err error) {
	err = d.read(ctx, "ExportTables", func(t *tx) error {
		t.patience, t.unconfirmed = patienceExempt, true
		if err := t.know(); err != nil {
			return err
		}
		at = t.now
		hasState, err := d.stateExists(t)
		if err != nil {
			return err
		}
		for _, table := range column.Tables() {
			if table.Name == "state" && !hasState {
				continue
			}
			if err := t.export(table, sink); err != nil {
				return err
			}
		}
		return nil
	})
	return at, err
}

func (t *tx) export(table column.Table, sink column.Sink) error {
	insert, err := sink(table)
	if err != nil {
		return err
	}
	table.Columns = exportedColumns(table)
	// FETCH can only be prepared once its cursor exists, and each shape of row needs its own text.
	t.exec(fmt.Sprintf("DECLARE export_%[1]s NO SCROLL CURSOR FOR SELECT %[2]s FROM %[1]s", table.Name, table.Columns))
	if err := t.flush(); err != nil {
		return err
	}
	for {
		var page [][]any
		err := t.query(fmt.Sprintf("FETCH %d FROM export_%s", exportPage, table.Name), func(scan column.Scan) error {
			values, err := table.Values(scan)
			page = append(page, values)
			return err
		})
		if err != nil {
			return err
		}
		for _, values := range page {
			if err := insert(exportedRow(table, values)); err != nil {
				return err
			}
		}
		if len(page) < exportPage {
			return nil
		}
	}
}

// exportedColumns translates SQLite's columns.
func exportedColumns(table column.Table) string {
	switch table.Name {
	case "settings":
		return "id, " + table.Columns
	case "ref":
		return strings.NewReplacer("offset", "off", "crc", "crc::int8 & 4294967295").Replace(table.Columns)
	case "audit":
		return strings.Replace(table.Columns, "time", "at", 1)
	}
	return table.Columns
}

// exportedRow converts what SQL cannot. SQLite has the deployment ID as the setting's value, and
// stream names as text that may contain any byte.
func exportedRow(table column.Table, values []any) []any {
	first, _ := values[0].([]byte)
	switch table.Name {
	case "settings":
		values = values[1:]
		if values[0] == settingDeployment {
			values[1] = first
		}
	case "stream":
		values[0] = string(first)
	}
	return values
}
