package cli

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/browsertest"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/recovery/journal"
)

func showReceipt(t *testing.T, idOrReference string, where ...string) (r client.Receipt) {
	t.Helper()
	shown := cli(t, "", with([]string{"receipts", "show", idOrReference, "--json"}, where...)...)
	shown.want(t, exitOK)
	if err := json.Unmarshal([]byte(shown.out), &r); err != nil {
		t.Fatalf("%v: %s", err, shown.out)
	}
	return r
}

func TestPurgeOfADeletedStreamPrintsItsDeadlineAndNoCount(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "1", "--auditor-read-grace", "1h")
	check := func(name string, where ...string) {
		run := func(args string) result { return cli(t, "", with(strings.Fields(args), where...)...) }
		run("rm "+name).want(t, exitOK)
		done := run("rm " + name + " --purge --reference " + name)
		done.want(t, exitOK, roundUp(showReceipt(t, name, where...).Deadline).Format(time.RFC3339))
		run("receipts show "+name).want(t, exitOK, "already deleted, in 1 stream")
	}
	for _, name := range []string{"served", "direct"} {
		cli(t, "1\n", "append", name, "--ack", "shared", "--server", up.url).want(t, exitOK)
	}
	check("served", "--server", up.url)
	up.end(t)
	check("direct", "--dir", dir)
}

func TestReceiptsOfPurges(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir, "--shards", "2", "--kafka", testport.Address(t))
	defer up.end(t)
	for name, where := range map[string][]string{"direct": {"--dir", dir}, "served": {"--server", up.url}} {
		run := func(args string) result { return cli(t, "", with(strings.Fields(args), where...)...) }
		cli(t, "", "topics", "create", name, "--partitions", "1", "--server", up.url).want(t, exitOK)
		for _, stream := range []string{name, name + "-old", name + "/a", name + "/b", "topics/" + name + "/0"} {
			cli(t, "1\n2\n3\n", "append", stream, "--ack", "local", "--server", up.url).want(t, exitOK)
		}
		run("rm "+name+" --reference T-1").want(t, exitUsage, "--purge")
		for command, rows := range map[string]uint64{
			"rm " + name: 3, "trim " + name + "-old --yes --before 2200-01-01": 3, "rm --yes --prefix " + name + "/": 6, "topics delete " + name: 3,
		} {
			reference := strings.ReplaceAll(command, " ", "_")
			done := run(command + " --purge --reference " + reference)
			done.want(t, exitOK)
			r := showReceipt(t, reference, where...)
			if !strings.Contains(done.out, r.ID) || r.Rows != rows || r.RowsEstimated || showReceipt(t, r.ID, where...).Reference != reference {
				t.Errorf("%s printed %q, and has the receipt %+v; want %d rows", command, done.out, r, rows)
			}
			done.want(t, exitOK, roundUp(r.Deadline).UTC().Format(time.RFC3339))
			run("receipts show "+reference).want(t, exitOK, r.Deadline.Add(time.Second-1).Format(time.RFC3339))
			if name == "direct" && r.RequestedBy != journal.LocalUser() {
				t.Errorf("%s was requested by %q", command, r.RequestedBy)
			}
		}
		run("receipts show rm_"+name).want(t, exitOK, "3 in 1 stream", "pending", "Not covered", "--keep", "stopped writers")
		run("receipts ls --state pending").want(t, exitOK, "topic-delete", "rm_"+name)
		run("receipts ls --state complete").want(t, exitOK, "No receipts")
		run("receipts show T-1").want(t, exitFailed, "no receipt")
	}
	cli(t, "", "status", "--dir", dir).want(t, exitOK, "8 receipts pending")
	cli(t, "", "events", "--dir", dir).want(t, exitOK, "deleted with a purge by local user")

	cli(t, "text\n", "append", "bad", "--server", up.url).want(t, exitOK)
	cli(t, "", "rm", "direct-old", "--purge", "--reference", "T-2", "--dir", dir).want(t, exitOK)
	cli(t, "", "erase", "--stream", "bad", "--where", "id=1", "--reference", "T-2", "--yes", "--dir", dir).want(t, exitDamage, "end as partial")
	if got := cli(t, "", "receipts", "show", "T-2", "--json", "--dir", dir).out; strings.Count(got, "\n") != 2 || strings.Count(got, `"requested_by":"local user `) != 2 {
		t.Errorf("want two lines that name the user: %s", got)
	}
	cli(t, "", "receipts", "ls", "--dir", dir).want(t, exitOK, "1 row unchecked")
}

func TestConsoleListsReceipts(t *testing.T) {
	t.Parallel()
	tab := browsertest.Start(t)
	up := startUp(t, t.TempDir(), "--shards", "1")
	tab.Open(up.url + "/#receipts")
	tab.See("No receipts.")
	for _, stream := range []string{"one", "two"} {
		cli(t, "1\n2\n3\n", "append", stream, "--server", up.url).want(t, exitOK)
		cli(t, "", "rm", stream, "--purge", "--reference", "<u>"+stream+"</u>", "--server", up.url).want(t, exitOK)
	}
	tab.Submit("reference", "<u>two</u>")
	seeMatch(tab, `<u>two</u> .* Purge .* 3 .* pending`)
	tab.See("does not cover", "Backups")
	tab.Until(`document.querySelectorAll("tbody tr").length === 1`)
}
