package cli

import (
	"errors"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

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

func TestReaderWithAReadOnlyRole(t *testing.T) {
	t.Parallel()
	server, dir := pgserver.Start(t, pgserver.Options{NoSync: true}), t.TempDir()
	up := startUp(t, dir, "--catalog", server.DSN(), "--shards", "1")
	cli(t, "a\n", "append", "wf/1", "--ack", "shared", "--server", up.url).want(t, exitOK)
	conn, err := pgx.Connect(t.Context(), server.DSN())
	stopOnError(t, err)
	_, err = conn.Exec(t.Context(), `CREATE ROLE reader LOGIN PASSWORD 'secret';
		GRANT USAGE ON SCHEMA strandline TO reader; GRANT SELECT ON ALL TABLES IN SCHEMA strandline TO reader`)
	stopOnError(t, errors.Join(err, conn.Close(t.Context())))
	dsn, err := url.Parse(server.DSN())
	stopOnError(t, err)
	dsn.User = url.UserPassword("reader", "secret")
	reader := start(t, "reader", "--catalog", dsn.String(), "--store", "standard=file://"+filepath.Join(dir, "bucket"))
	at := func(args string) result { return cli(t, "", with(strings.Fields(args), "--server", reader.url)...) }

	at("consume --prefix wf/ --name c").wantRows(t, "wf/1 a", false)
	at("consume --prefix wf/ --name c").wantRows(t, "", false)
	up.end(t)
	at("cat wf/1").wantRows(t, "a", false)
	at("cat --prefix wf/").wantRows(t, "wf/1 a", false)
	code, text := get(t, http.MethodPost, reader.url+"/v1/prefix-cursors/c/pull?prefix=wf/&member=m", "")
	if code != http.StatusServiceUnavailable || !strings.Contains(text, "no writer") {
		t.Errorf("a pull without a writer got %d %s", code, text)
	}
	cli(t, "", "consume", "--prefix", "wf/", "--name", "d", "--catalog", dsn.String(), "--store", "standard=file://"+filepath.Join(dir, "bucket")).
		want(t, exitFailed, "GRANT")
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
