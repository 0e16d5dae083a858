package postgres

import (
	"errors"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/strandline/strandline/catalog"
)

func TestMissingTableNamesRebuild(t *testing.T) {
	err := mapError("Chains", &pgconn.PgError{Code: codeNoTable})
	if !errors.Is(err, catalog.ErrRolledBack) || !strings.Contains(err.Error(), "strandline rebuild") || codeOf(err) != codeNoTable {
		t.Errorf("got %v", err)
	}
}
