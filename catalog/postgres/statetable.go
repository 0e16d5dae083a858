package postgres

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/catalog"
)

const codeNoTable = "42P01"

// createState adds the state table without changing the schema version, because builds that
// do not know the table would refuse the catalog.
var createState = addTable("state", "CREATE TABLE state (key bytea PRIMARY KEY, value bytea, version bigint NOT NULL, updated bigint NOT NULL) WITH (fillfactor = 50)")

// addTable returns a statement that runs create unless the table exists. The table gets the grants
// and, if permitted, the owner of the marker table, so that existing roles need no new grants.
func addTable(name, create string) string {
	return fmt.Sprintf(`DO $$
DECLARE g record;
BEGIN
	PERFORM pg_advisory_xact_lock('marker'::regclass::oid::bigint);
	BEGIN
		%[2]s;
	EXCEPTION WHEN duplicate_table THEN RETURN;
	END;
	BEGIN
		EXECUTE format('ALTER TABLE %[1]s OWNER TO %%s', (SELECT relowner::regrole FROM pg_class WHERE oid = 'marker'::regclass));
	EXCEPTION WHEN insufficient_privilege THEN NULL;
	END;
	FOR g IN SELECT a.* FROM pg_class c, aclexplode(coalesce(c.relacl, acldefault('r', c.relowner))) a WHERE c.oid = 'marker'::regclass LOOP
		EXECUTE format('GRANT %%s ON %[1]s TO %%s', g.privilege_type, CASE g.grantee WHEN 0 THEN 'PUBLIC' ELSE g.grantee::regrole::text END);
	END LOOP;
END $$`, name, create)
}

// stateExists reports whether the state table exists. Only a positive result is cached.
func (d *DB) stateExists(t *tx) (exists bool, err error) {
	if d.hasState.Load() {
		return true, nil
	}
	if _, err = t.one("SELECT to_regclass('state') IS NOT NULL", nil, &exists); exists {
		d.hasState.Store(true)
	}
	return exists, err
}

// stateVanished reports whether err shows that an older backup replaced the catalog.
func (d *DB) stateVanished(err error) bool {
	if codeOf(err) != codeNoTable {
		return false
	}
	d.hasState.Store(false)
	return true
}

// ensureState creates the state table if it is missing.
func (d *DB) ensureState(ctx context.Context) error {
	if d.hasState.Load() {
		return nil
	}
	err := d.write(ctx, "create the state table", func(t *tx) error {
		if exists, err := d.stateExists(t); err != nil || exists {
			return err
		}
		var allowed bool
		if _, err := t.one("SELECT has_schema_privilege($1::text, 'CREATE')", []any{d.schema}, &allowed); err != nil {
			return err
		}
		if !allowed {
			return fmt.Errorf("%w: the catalog has no state table, and this role may not create it; start a writer or an auditor once as the owner of schema %s, or GRANT CREATE ON SCHEMA %[2]s to this role",
				catalog.ErrInvalid, d.schema)
		}
		t.exec(createState)
		return t.flush()
	})
	if err == nil {
		d.hasState.Store(true)
	}
	return err
}

// HasStateTable implements catalog.Catalog.
func (d *DB) HasStateTable() bool { return d.hasState.Load() }
