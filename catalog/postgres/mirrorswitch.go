package postgres

import (
	"context"
	"sync/atomic"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
)

// mirrorTables are created by the first Enable. Disable leaves them empty rather than dropping
// them, which would wait for any backup and fail the reads in flight.
//
// Pieces are ciphertext and live for seconds. They are stored uncompressed and inline if they fit
// a page, and vacuumed eagerly. Truncating the file would take a lock that stalls appends.
var mirrorTables = []struct{ name, create string }{
	{"mirror_drain", "CREATE TABLE mirror_drain (draining boolean PRIMARY KEY)"}, // one row while draining
	{"mirror_key", "CREATE TABLE mirror_key (id bytea PRIMARY KEY, created bigint NOT NULL, retired bigint NOT NULL, revoked boolean NOT NULL) WITH (fillfactor = 50, vacuum_truncate = off)"},
	{"mirror_gate", `CREATE TABLE mirror_gate (
		epoch int NOT NULL, shard int NOT NULL, term bigint NOT NULL, next_seq bigint NOT NULL, PRIMARY KEY (epoch, shard)
	) WITH (fillfactor = 50, vacuum_truncate = off)`},
	{"mirror", `CREATE TABLE mirror (
		epoch int NOT NULL, shard int NOT NULL, base bigint NOT NULL, id bigint NOT NULL, to_offset bigint NOT NULL, from_offset bigint NOT NULL,
		term bigint NOT NULL, first bigint NOT NULL, next bigint NOT NULL, created bigint NOT NULL, size int NOT NULL,
		uuid bytea NOT NULL, prev bytea NOT NULL, key bytea NOT NULL, streams bigint[] NOT NULL, data bytea NOT NULL,
		PRIMARY KEY (epoch, shard, base, id, to_offset)
	) WITH (toast_tuple_target = 8160, vacuum_truncate = off, toast.vacuum_truncate = off,
		autovacuum_vacuum_cost_delay = 0, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000,
		toast.autovacuum_vacuum_cost_delay = 0, toast.autovacuum_vacuum_scale_factor = 0, toast.autovacuum_vacuum_threshold = 1000);
	ALTER TABLE mirror ALTER data SET STORAGE EXTERNAL, ALTER data SET STATISTICS 0, ALTER streams SET STORAGE EXTERNAL, ALTER streams SET STATISTICS 0`},
}

// lockChains waits for every acquire and absorb in flight, and keeps new ones waiting. They read
// the schema version after they have locked their chain, so none can commit on an outdated one.
// Reads and backups are not blocked.
const lockChains = "LOCK TABLE chain IN EXCLUSIVE MODE"

func (t *tx) mirroring() bool { return t.version == mirrorVersion }

func (t *tx) askDraining(draining *bool) {
	t.askOne("SELECT EXISTS (SELECT FROM mirror_drain)", nil, nil, draining)
}

// switchMode runs fn under lockChains, and then lets Known see the result.
func (m mirrorStore) switchMode(ctx context.Context, verb string, fn func(*tx) error) error {
	err := m.d.write(ctx, verb, func(t *tx) error {
		t.exec(lockChains)
		if err := t.flush(); err != nil {
			return err
		}
		return fn(t)
	})
	if err != nil {
		return err
	}
	_, err = m.d.Now(ctx)
	return err
}

func (m mirrorStore) Enable(ctx context.Context) error {
	return m.switchMode(ctx, "EnableMirror", func(t *tx) error {
		if t.mirroring() {
			t.exec("DELETE FROM mirror_drain")
			return nil
		}
		for _, table := range mirrorTables {
			t.exec(addTable(table.name, table.create))
		}
		if err := t.flush(); err != nil { // statements are prepared before their batch runs
			return err
		}
		for _, table := range mirrorTables { // the rebuild of an older release leaves these tables in place
			t.exec("DELETE FROM " + table.name)
		}
		t.exec("INSERT INTO goose_db_version (version_id, is_applied) VALUES ($1, true)", mirrorVersion)
		return nil
	})
}

func (m mirrorStore) Drain(ctx context.Context) error {
	return m.switchMode(ctx, "DrainMirror", func(t *tx) error {
		if t.mirroring() {
			t.exec("INSERT INTO mirror_drain VALUES (true) ON CONFLICT (draining) DO UPDATE SET draining = true")
			t.exec("UPDATE mirror_gate SET term = 0 WHERE term <> 0")
		}
		return nil
	})
}

func (m mirrorStore) Disable(ctx context.Context) error {
	return m.switchMode(ctx, "DisableMirror", func(t *tx) error {
		if !t.mirroring() {
			return nil
		}
		var draining, used bool
		t.askDraining(&draining)
		if _, err := t.one("SELECT EXISTS (SELECT FROM mirror_key) OR EXISTS (SELECT FROM mirror)", nil, &used); err != nil {
			return err
		}
		if !draining || used {
			return catalog.Conflict("DisableMirror", "drained", "closed gates, and no rows or keys", "a mirror in use")
		}
		t.exec("DELETE FROM mirror_gate")
		t.exec("DELETE FROM mirror_drain")
		t.exec("DELETE FROM goose_db_version WHERE version_id = $1", mirrorVersion)
		return nil
	})
}

// mirrorMode is what the version checks of a DB's transactions have found.
type mirrorMode struct{ mode atomic.Int32 }

func (m *mirrorMode) get() mirrortable.Mode { return mirrortable.Mode(m.mode.Load()) }

// saw records the version that a transaction read. before is the mode when it began, so that a
// slow one cannot undo the news that mirroring is enabled.
func (m *mirrorMode) saw(version int64, before mirrortable.Mode) {
	if version == mirrorVersion {
		m.mode.Store(int32(mirrortable.Enabled))
	} else if before == mirrortable.Enabled {
		m.mode.Store(int32(mirrortable.Disabled))
	}
}

func versionIn(mode mirrortable.Mode) int64 {
	if mode == mirrortable.Enabled {
		return mirrorVersion
	}
	return schemaVersion
}
