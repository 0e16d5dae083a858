package auditor_test

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/memstore"
)

func TestPurgeDoesNotLogTheName(t *testing.T) {
	t.Parallel()
	e := newErasure(audittest.NewOnSQLite(t, memstore.Options{}), 256)
	e.remove()
	e.purge("gone")
	var log strings.Builder
	a, err := auditor.New(auditor.Deps{
		ID: "a", Catalog: e.DB, Classes: e.Classes, Settler: e.Settler(e.Store, e.DB),
		Logger: slog.New(slog.NewTextHandler(&log, nil)), Clock: e.Clock.Now, Wait: e.Clock.Wait,
	}, auditor.Config{Concurrency: 1})
	e.Must(err)
	for range 8 {
		_, err := a.Once(e.Ctx(), auditor.OnceOptions{})
		e.Must(err)
		e.Clock.Advance(audittest.ReadGrace)
	}
	if got := log.String(); strings.Count(got, "purge complete") != 1 || strings.Contains(got, "gone") {
		t.Errorf("the log is:\n%s", got)
	}
}
