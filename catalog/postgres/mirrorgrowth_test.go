package postgres

import (
	"crypto/rand"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
)

// hideSessions makes the database behave like a managed service whose replicas' queries are in no view.
const hideSessions = `SET allow_system_table_mods = on;
	ALTER VIEW pg_catalog.pg_stat_activity RENAME TO all_activity;
	CREATE VIEW pg_catalog.pg_stat_activity AS SELECT * FROM pg_catalog.all_activity WHERE false;
	GRANT SELECT ON pg_catalog.pg_stat_activity TO PUBLIC`

func TestHiddenSnapshotLimitsTheMirror(t *testing.T) {
	t.Parallel()
	const limit, pieceBytes = 2 * minReclaimBytes, 256 << 10
	ctx, s := t.Context(), pgserver.Start(t, pgserver.Options{NoSync: true, Settings: map[string]string{"autovacuum": "off"}})
	admin := s.NewDatabase(t)
	d := openWith(t, Options{DSN: ordinaryRole(t, s, admin).String()})
	w := newMirrorWorld(t, d)
	w.open()
	holder, deleter := must(pgx.Connect(ctx, admin)), must(pgx.Connect(ctx, admin))
	defer func() { w.ok(holder.Close(ctx)); w.ok(deleter.Close(ctx)) }()
	must(holder.Exec(ctx, hideSessions))
	table := pgx.Identifier{d.schema, "mirror"}.Sanitize()
	vacuums := func() (n int64) {
		w.ok(deleter.QueryRow(ctx, "SELECT pg_stat_get_vacuum_count($1::text::regclass)", table).Scan(&n))
		return n
	}
	check := func() error {
		d.vacuum.retryAt = time.Time{}
		began, before := d.reclaim.began, vacuums()
		err := w.CheckVacuum(ctx, limit)
		d.reclaim.done.Wait()
		// PostgreSQL 14 delivers statistics with a delay, in which this test could write several limits.
		for deadline := time.Now().Add(time.Minute); !d.reclaim.began.Equal(began) && vacuums() == before; time.Sleep(50 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("the statistics do not show the vacuum")
			}
		}
		return err
	}
	var row int64
	fill := func() error {
		for range 4 * limit / pieceBytes {
			if err := check(); err != nil {
				return err
			}
			p := w.piece(chainOf(0), 2, row)
			p.Data, row = make([]byte, pieceBytes), row+1
			must(rand.Read(p.Data))
			w.append(mirrortable.Stored, p)
			must(deleter.Exec(ctx, "DELETE FROM "+table))
		}
		return nil
	}
	w.ok(fill())

	must(holder.Exec(ctx, "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1"))
	w.is(fill(), mirrortable.ErrVacuumBlocked)
	var size int64
	w.ok(deleter.QueryRow(ctx, "SELECT pg_total_relation_size($1::text::regclass)", table).Scan(&size))
	if size > 3*limit {
		t.Errorf("the table has %d bytes, with a limit of %d", size, limit)
	}
	d.reclaim.began = time.Time{}
	w.is(check(), mirrortable.ErrVacuumBlocked)
	w.is(check(), mirrortable.ErrVacuumBlocked)

	must(holder.Exec(ctx, "COMMIT"))
	// PostgreSQL 14 delivers statistics with a delay.
	for deadline := time.Now().Add(time.Minute); check() != nil; time.Sleep(50 * time.Millisecond) {
		if d.reclaim.began = (time.Time{}); time.Now().After(deadline) {
			t.Fatal("mirroring did not resume after the snapshot had ended")
		}
	}
}

func TestMirrorGrowthIsJudgedByWhatVacuumLeaves(t *testing.T) {
	t.Parallel()
	const limit = 100
	type check struct {
		usage   mirrorUsage // size, deleted, dead, vacuums
		exceeds bool
	}
	for name, checks := range map[string][]check{
		"live pieces":       {{mirrorUsage{900, 0, 0, 5}, false}, {mirrorUsage{910, 10, 10, 5}, false}},
		"vacuum keeps up":   {{mirrorUsage{300, 30, 30, 1}, false}, {mirrorUsage{600, 90, 20, 3}, false}},
		"vacuum is held":    {{mirrorUsage{100, 10, 10, 2}, false}, {mirrorUsage{110, 11, 11, 2}, true}, {mirrorUsage{110, 11, 0, 3}, false}},
		"no vacuum comes":   {{mirrorUsage{800, 80, 80, 0}, false}, {mirrorUsage{810, 81, 81, 0}, true}},
		"space is reused":   {{mirrorUsage{5000, 50, 0, 9}, false}, {mirrorUsage{5000, 450, 400, 15}, false}},
		"statistics vanish": {{mirrorUsage{0, 50, 0, 0}, false}, {mirrorUsage{900, 5, 5, 0}, false}},
	} {
		var g mirrorGrowth
		g.exceeds(mirrorUsage{}, limit)
		for i, c := range checks {
			wantSame(t, fmt.Sprint(name, ", check ", i), g.exceeds(c.usage, limit), c.exceeds)
		}
	}
}
