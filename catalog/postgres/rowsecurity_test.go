package postgres

import (
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

func wantRowSecurity(t *testing.T, what string, err error) {
	t.Helper()
	if err == nil || catalog.KindOf(err) != nil || !strings.Contains(err.Error(), "row security") {
		t.Errorf("%s: %v, want an error that names row security", what, err)
	}
}

func TestRowSecurityNeverFiltersAReader(t *testing.T) {
	dsn := pgserver.NewDatabase(t)
	openWithStreams(t, Options{DSN: dsn}, 3)
	u := asNewRole(t, dsn, "GRANT SELECT ON ALL TABLES IN SCHEMA strandline TO $role")
	opt := Options{DSN: u.String(), ReadOnly: true}
	running := openWith(t, opt)
	for _, step := range []struct {
		change   string
		readable bool
	}{
		{"ALTER TABLE strandline.ref ENABLE ROW LEVEL SECURITY", false},
		{"CREATE POLICY other ON strandline.ref TO pg_monitor USING (true)", false},
		{"CREATE POLICY deleting ON strandline.ref FOR DELETE USING (true)", false},
		{"CREATE POLICY p ON strandline.ref FOR SELECT USING (true)", true},
		{"ALTER POLICY p ON strandline.ref USING (false)", false},
		{"ALTER POLICY p ON strandline.ref TO " + u.User.Username() + " USING (true)", true},
		{"CREATE POLICY r ON strandline.ref AS RESTRICTIVE USING (false)", false},
		{"DROP POLICY r ON strandline.ref", true},
		{"ALTER TABLE strandline.ref DISABLE ROW LEVEL SECURITY", true},
	} {
		run(t, dsn, step.change)
		for _, d := range []*DB{running, openWith(t, opt)} {
			refs, err := d.RefsByKey(t.Context(), nil, 10)
			if !step.readable {
				wantRowSecurity(t, step.change, err)
			} else if err != nil || len(refs) != 3 {
				t.Errorf("%s: %d refs, %v", step.change, len(refs), err)
			}
		}
	}
	run(t, dsn, "ALTER TABLE strandline.goose_db_version ENABLE ROW LEVEL SECURITY")
	_, err := Open(t.Context(), opt)
	wantRowSecurity(t, "a hidden schema version", err)
}
