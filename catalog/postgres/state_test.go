package postgres

import (
	"errors"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

// Roles whose grants predate the state table work before and after the owner adds it.
func TestStateUpgrade(t *testing.T) {
	ctx, dsn := t.Context(), pgserver.NewDatabase(t)
	owner := openWith(t, Options{DSN: dsn})
	run(t, dsn, "DROP TABLE strandline.state")
	as := func(name, rights string, readOnly bool) Options {
		u, err := url.Parse(dsn)
		if err != nil {
			t.Fatal(err)
		}
		name += u.Path[1:]
		role := `"` + name + `"`
		run(t, dsn, "CREATE ROLE "+role+" LOGIN PASSWORD 'test'; GRANT USAGE ON SCHEMA strandline TO "+role+
			"; GRANT USAGE ON ALL SEQUENCES IN SCHEMA strandline TO "+role+"; GRANT "+rights+" ON ALL TABLES IN SCHEMA strandline TO "+role)
		u.User = url.UserPassword(name, "test")
		return Options{DSN: u.String(), ReadOnly: readOnly}
	}
	reader, writerRole := openWith(t, as("Reader-", "SELECT", true)), as("writer-", "SELECT, INSERT, UPDATE, DELETE", false)
	for _, d := range []*DB{owner, reader} {
		if _, err := d.GetState(ctx, "k"); !errors.Is(err, catalog.ErrNotFound) || d.HasStateTable() {
			t.Errorf("read before the upgrade: %v; has the table: %t", err, d.HasStateTable())
		}
	}
	refused, err := Open(ctx, writerRole)
	if err == nil {
		t.Fatal("a role that cannot create the table opened the catalog for writing", refused.Close())
	}
	if !errors.Is(err, catalog.ErrInvalid) || !strings.Contains(err.Error(), "GRANT CREATE ON SCHEMA strandline") {
		t.Errorf("open before the upgrade: %v", err)
	}
	openWith(t, Options{DSN: dsn})
	writer := openWith(t, writerRole)
	if _, err := writer.UpdateState(ctx, catalog.StateChange{Key: "k"}); err != nil {
		t.Errorf("update after the upgrade: %v", err)
	}
	if _, err := reader.GetState(ctx, "k"); err != nil || !reader.HasStateTable() {
		t.Errorf("read after the upgrade: %v", err)
	}
	if found, err := inspectServer(ctx, &connConfig{Config: owner.pool.Config(), dialer: owner.dialer, pooler: poolerAuto}, DefaultSchema, false); err != nil || found.version != 1 {
		t.Errorf("schema %d, %v; released builds accept only 1", found.version, err)
	}
}

func TestUnpagedStateListing(t *testing.T) {
	d := openWith(t, Options{})
	changes := make([]catalog.StateChange, catalog.MaxPage+1)
	for i := range changes {
		changes[i].Key = "p/" + strconv.Itoa(i)
	}
	for _, batch := range [][]catalog.StateChange{changes[:1], changes[1:]} {
		if _, err := d.UpdateState(t.Context(), batch...); err != nil {
			t.Fatal(err)
		}
	}
	for limit, want := range map[int]int{0: catalog.MaxPage, catalog.Unpaged: len(changes)} {
		page, err := d.ListState(t.Context(), "p/", "", limit)
		if err != nil || len(page.Records) != want || page.More != (want < len(changes)) {
			t.Errorf("limit %d: %d records, more %t, error %v", limit, len(page.Records), page.More, err)
		}
	}
}
