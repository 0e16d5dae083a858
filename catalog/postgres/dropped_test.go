package postgres

import (
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/pgserver"
)

func TestMissingTableNamesRebuild(t *testing.T) {
	err := mapError("Chains", &pgconn.PgError{Code: codeNoTable})
	if !errors.Is(err, catalog.ErrRolledBack) || !strings.Contains(err.Error(), "strandline rebuild") || codeOf(err) != codeNoTable {
		t.Errorf("got %v", err)
	}
}

func TestDroppedDatabaseIsUnavailableUntilItReturns(t *testing.T) {
	server := pgserver.Shared(t)
	dsn := server.NewDatabase(t)
	db, err := Open(t.Context(), Options{DSN: dsn})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	config, err := pgx.ParseConfig(dsn)
	if err != nil {
		t.Fatal(err)
	}
	admin, err := pgx.Connect(t.Context(), server.DSN())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = admin.Close(t.Context()) }()
	if _, err := admin.Exec(t.Context(), "DROP DATABASE "+config.Database+" WITH (FORCE)"); err != nil {
		t.Fatal(err)
	}
	_, err = db.Chains(t.Context())
	wantAdvice(t, err, "strandline rebuild")
	if err := connectOnce(t, dsn); catalog.KindOf(err) != nil {
		t.Errorf("a new process would wait for a misspelt database: %v", err)
	}
	if err := server.Recreate(t.Context(), config.Database); err != nil {
		t.Fatal(err)
	}
	if _, err := db.Chains(t.Context()); !errors.Is(err, catalog.ErrRolledBack) {
		t.Errorf("in the new, empty database: %v", err)
	}
}
