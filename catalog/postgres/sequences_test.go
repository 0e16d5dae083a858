package postgres

import (
	"fmt"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/pgserver"
)

// Logical replication leaves every sequence at its start.
func TestSequencesThatWereNotCopied(t *testing.T) {
	t.Parallel()
	ctx, dsn := t.Context(), pgserver.NewDatabase(t)
	d := openWith(t, Options{DSN: dsn})
	put := func(key string) int64 {
		t.Helper()
		records, err := d.UpdateState(ctx, catalog.StateChange{Key: key, Expect: catalog.AnyVersion})
		if err != nil {
			t.Fatal(err)
		}
		return records[0].Version
	}
	const restart = "ALTER SEQUENCE strandline.marker_version RESTART; ALTER TABLE strandline.audit ALTER seq RESTART"
	for _, highest := range []int64{70, 10 * maxDrawn} {
		put("k")
		run(t, dsn, fmt.Sprintf("UPDATE strandline.state SET version = %d; INSERT INTO strandline.audit VALUES (%[1]d, 0, '', '', ''); %s", highest, restart))
		d = openWith(t, Options{DSN: dsn})
		opened := put(fmt.Sprint("new", highest))
		var audit int64
		if err := d.pool.QueryRow(ctx, "SELECT nextval(pg_get_serial_sequence('strandline.audit', 'seq'))").Scan(&audit); err != nil {
			t.Fatal(err)
		}
		run(t, dsn, restart)
		if running := put("k"); opened <= highest || running <= opened || audit <= highest {
			t.Errorf("after %d: version %d at a start, %d in a running process, audit row %d", highest, opened, running, audit)
		}
	}
}
