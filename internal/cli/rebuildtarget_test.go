//go:build unix

package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/strandline/strandline/internal/harness/pgserver"
)

// oneRow creates a deployment with one row in stream s.
func oneRow(t *testing.T, at ...string) {
	t.Helper()
	up := start(t, with([]string{"up", "--shards", "1", "--http", "127.0.0.1:0"}, at...)...)
	cli(t, "row\n", "append", "s", "--ack", "shared", "--server", up.url).want(t, exitOK)
	up.end(t)
}

var rebuildNow = []string{"rebuild", "--yes", "--assume-stopped"}

func TestRebuildOfACopyLeavesTheLiveCatalog(t *testing.T) {
	t.Parallel()
	live, restored := t.TempDir(), t.TempDir()
	oneRow(t, "--dir", live)
	stopOnError(t, os.CopyFS(filepath.Join(restored, "bucket"), os.DirFS(filepath.Join(live, "bucket"))))
	catalog, settings := "sqlite://"+filepath.Join(live, "catalog.db"), filepath.Join(t.TempDir(), "settings.yaml")
	stopOnError(t, os.WriteFile(settings, []byte("catalog: "+catalog+"\n"), 0o600))
	cli(t, "", with(rebuildNow, "--dir", restored, "--config", settings)...).want(t, exitUsage, "--catalog", settings)
	cli(t, "", "cat", "s", "--dir", live).want(t, exitOK, "row")

	cli(t, "", with(rebuildNow, "--dir", restored, "--catalog", catalog)...).want(t, exitOK)
	for _, command := range [][]string{{"cat", "s"}, {"auditor", "--once"}} {
		cli(t, "", with(command, "--dir", live)...).want(t, exitFailed, "--store")
	}
	cli(t, "", with(rebuildNow, "--dir", live, "--config", settings, "--catalog", catalog)...).want(t, exitOK)
	cli(t, "", with(rebuildNow, "--dir", live, "--config", settings)...).want(t, exitOK)
	cli(t, "", "cat", "s", "--dir", live).want(t, exitOK, "row")
}

func TestRebuildRefusesAMistypedSchema(t *testing.T) {
	t.Parallel()
	dir, restored, database := t.TempDir(), t.TempDir(), pgserver.NewDatabase(t)
	at := []string{"--dir", dir, "--catalog", database}
	oneRow(t, with(at, "--catalog-schema", "logs")...)
	for _, typo := range [][]string{{"--catalog-schema", "log"}, nil} {
		cli(t, "", with(with(rebuildNow, at...), typo...)...).want(t, exitFailed, "--catalog-schema logs")
	}
	stopOnError(t, os.CopyFS(filepath.Join(restored, "bucket"), os.DirFS(filepath.Join(dir, "bucket"))))
	cli(t, "", with(rebuildNow, "--dir", restored, "--catalog", database, "--catalog-schema", "drill")...).want(t, exitOK, "drill")
	cli(t, "", with(with(rebuildNow, at...), "--catalog-schema", "logs")...).want(t, exitOK)
	cli(t, "", with([]string{"cat", "s", "--catalog-schema", "logs"}, at...)...).want(t, exitOK, "row")
}

func TestRebuildReportsAJournalGap(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	oneRow(t, "--dir", dir)
	cli(t, "", "retention", "set", "s", "--age", "forever", "--dir", dir).want(t, exitOK)
	records, err := filepath.Glob(filepath.Join(dir, "bucket/meta/journal/*"))
	stopOnError(t, err)
	catalogs, err := filepath.Glob(filepath.Join(dir, "catalog.db*"))
	stopOnError(t, err)
	for _, file := range append(catalogs, records[len(records)-1]) {
		stopOnError(t, os.Remove(file))
	}
	cli(t, "", with(rebuildNow, "--dir", dir)...).want(t, exitDamage, "retention confirm")
	cli(t, "", "status", "--dir", dir).want(t, exitOK, "retention confirm")
	cli(t, "", "retention", "ls", "--dir", dir).want(t, exitOK)
	cli(t, "", "topology", "show", "--dir", dir).want(t, exitOK)
	cli(t, "", "retention", "confirm", "--json", "--dir", dir).want(t, exitOK, "true")
	cli(t, "", "status", "--dir", dir).wantNot(t, "retention confirm")
	cli(t, "", "retention", "confirm", "--json", "--dir", dir).want(t, exitOK, "false")
}

func TestStatusReportsAMissingStateTable(t *testing.T) {
	t.Parallel()
	cli(t, "", openDataSet(t, "sqlite").args("status", "--json")...).want(t, exitOK, "no_state_table")
}
