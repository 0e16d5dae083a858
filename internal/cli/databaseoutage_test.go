package cli

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/browsertest"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/server/health"
)

func TestConsoleAndCommandsInADatabaseOutage(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	const continuing = "keeps accepting appends for another"
	tab := browsertest.Start(t)
	database, dir := pgserver.Start(t, pgserver.Options{NoSync: true}), t.TempDir()
	up := startUp(t, dir, "--catalog", database.DSN(), "--shards", "1")
	run := func(stdin string, args ...string) result { return cli(t, stdin, append(args, "--server", up.url)...) }
	run("before\n", "append", "s", "--ack", "shared").want(t, exitOK)

	stopOnError(t, database.Kill())
	direct := inBackground(func() (result, error) {
		return cli(t, "", "status", "--dir", dir, "--catalog", database.DSN()), nil
	})
	settings := filepath.Join(t.TempDir(), "strandline.yaml")
	stopOnError(t, os.WriteFile(settings, []byte("catalog: "+strconv.Quote(database.DSN())+"\n"), 0o600))
	unaddressed := inBackground(func() (result, error) { return cli(t, "refused\n", "append", "s", "--config", settings), nil })
	run("during\n", "append", "s").want(t, exitOK)
	eventually(t, "ready reports the outage", func() bool { return strings.Contains(run("", "ready").out, continuing) })

	status := run("", "status", "--json")
	status.want(t, exitUnavailable)
	var report health.Report
	stopOnError(t, json.Unmarshal([]byte(status.out), &report))
	if o := report.Outage; o == nil || !o.AppendsContinue || o.StoredSlots == 0 || len(report.Problems) != 1 {
		t.Errorf("the status is %s", status.out)
	}
	if metrics := string(fetchOK(t, http.MethodGet, up.url+"/metrics", "", "")); strings.Contains(metrics, "\nstrandline_catalog_outage_appends_left_seconds 0\n") {
		t.Error("the metrics say that appends have stopped")
	}
	tab.Open(up.url)
	tab.See("Needs attention: 1 problem", continuing, "the shards of a stopped writer")
	tab.Click("Streams")
	tab.See("The database is unavailable", continuing)
	<-direct.done
	direct.value.want(t, exitUnavailable, "unreachable", "status --server")
	<-unaddressed.done
	unaddressed.value.want(t, exitUnavailable, "name one with --server")

	stopOnError(t, database.Restart(t.Context()))
	tab.Until(`!document.body.innerText.includes("The database is unavailable")`)
	tab.Click("Overview")
	tab.See("Healthy")
	run("", "cat", "s").want(t, exitOK, "before\nduring\n")
}
