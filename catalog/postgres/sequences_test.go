package postgres

import (
	"fmt"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/pgserver"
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

func TestEverySequenceIsChecked(t *testing.T) {
	t.Parallel()
	d := openWith(t, Options{})
	var unchecked []string
	query := `SELECT ARRAY(SELECT oid::regclass::text FROM pg_class WHERE relkind = 'S' AND relname NOT LIKE 'goose%'
		EXCEPT SELECT s FROM (` + fmt.Sprintf(sequenceLags, "0", 0) + `) checked)`
	if err := d.pool.QueryRow(t.Context(), query).Scan(&unchecked); err != nil || len(unchecked) > 0 {
		t.Errorf("sequenceLags lacks %v: %v", unchecked, err)
	}
}

func TestSequencesChangeUnderARunningProcess(t *testing.T) {
	t.Parallel()
	ctx, dsn := t.Context(), pgserver.NewDatabase(t)
	d := openWith(t, Options{DSN: dsn})
	prepareChain(t, d)
	if _, err := d.AbsorbSlot(ctx, slotOf(testChain, 1, 100)); err != nil {
		t.Fatal(err)
	}
	run(t, dsn, "ALTER TABLE strandline.stream ALTER id RESTART; ALTER TABLE strandline.object ALTER id RESTART")
	if _, err := d.AbsorbSlot(ctx, slotOf(testChain, 2, 100)); err != nil {
		t.Errorf("after the sequences were set back: %v", err)
	}
	// A new sequence and new connections are what a process sees of a move.
	run(t, dsn, "UPDATE strandline.marker SET version = 500; DROP SEQUENCE strandline.marker_version; CREATE SEQUENCE strandline.marker_version")
	d.pool.Reset()
	for _, floor := range []int64{500, 900} {
		records, err := d.UpdateState(ctx, catalog.StateChange{Key: fmt.Sprint(floor), Expect: catalog.AnyVersion})
		if err != nil || records[0].Version <= floor {
			t.Errorf("%+v, %v; want a version above %d", records, err, floor)
		}
		if err := d.RaiseStateVersion(ctx, 900); err != nil {
			t.Fatal(err)
		}
	}
}
