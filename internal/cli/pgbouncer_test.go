package cli

import (
	"errors"
	"strings"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/postgres"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

func TestCatalogSchemaThroughPgBouncer(t *testing.T) {
	direct, dir := pgserver.NewDatabase(t), t.TempDir()
	appendOnce(t, "one", "--dir", dir, "--catalog", pgserver.PgBouncer(t, direct), "--catalog-schema", "logs")
	readOnly := []string{"--dir", dir, "--catalog", direct + "&default_transaction_read_only=on", "--catalog-schema", "logs"}
	for _, command := range [][]string{
		{"cat", "Orders"},
		{"streams"},
		{"status"},
		{"rm", "--prefix", "Ord", "--dry-run"},
		{"events"},
		{"fsck", "--deep"},
		{"topology", "show"},
		{"topology", "set", "--shards", "2", "--dry-run"},
		{"auditor", "--once", "--dry-run", "--sweep"},
	} {
		cli(t, "", with(command, readOnly...)...).want(t, exitOK)
	}
	cli(t, "", "cat", "Orders", "--dir", dir, "--catalog", direct+"&search_path=logs").want(t, exitFailed, "search_path", "--catalog-schema strandline")
	cli(t, "", "status", "--dir", dir, "--catalog", direct+"&search_path=other", "--catalog-schema", "logs").want(t, exitOK, "search_path")
	cli(t, "", "topology", "set", "--shards", "2", "--dry-run", "--dir", dir, "--catalog", direct+"&search_path=other", "--catalog-schema", "logs").want(t, exitOK, "search_path")
	cli(t, "", "cat", "Orders", "--dir", dir, "--catalog-schema", "logs").want(t, exitUsage, "--catalog-schema")
}

func TestWrongCatalogSchemaIsNamed(t *testing.T) {
	dsn := pgserver.NewDatabase(t)
	forgotten := []string{"--dir", t.TempDir(), "--catalog", dsn}
	appendOnce(t, "one", with(forgotten, "--catalog-schema", "logs")...)
	refused := func() {
		t.Helper()
		for _, command := range [][]string{{"writer", "--http", "127.0.0.1:0"}, {"cat", "Orders"}, {"status"}} {
			cli(t, "", with(command, forgotten...)...).want(t, exitFailed, "--catalog-schema strandline", "in schema logs)")
		}
	}
	refused()
	if _, err := postgres.Open(t.Context(), postgres.Options{DSN: dsn, MustExist: true}); !errors.Is(err, catalog.ErrNotFound) {
		t.Fatalf("a refused start created a catalog: %v", err)
	}

	// An earlier version leaves an empty catalog behind.
	empty, err := postgres.Open(t.Context(), postgres.Options{DSN: dsn})
	stopOnError(t, err)
	stopOnError(t, empty.Close())
	refused()
	cli(t, "", with([]string{"status", "--catalog-schema", "other"}, forgotten...)...).want(t, exitFailed, "--catalog-schema other", "in schema logs)")
	for _, name := range []string{"Logs", "1st", "pg_logs", strings.Repeat("a", 64)} {
		cli(t, "", with([]string{"status", "--catalog-schema", name}, forgotten...)...).want(t, exitUsage, "--catalog-schema \""+name, "63")
	}
}
