package cli

import (
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/catalog/sqlite"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/browsertest"
	"github.com/strandline/strandline/internal/harness/testport"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/server/health"
	"github.com/strandline/strandline/internal/streams/erasure"
)

// seeDelete waits for a table row that has all the texts.
func seeDelete(tab *browsertest.Tab, texts ...string) {
	var all []string
	for _, text := range texts {
		all = append(all, fmt.Sprintf("row.innerText.includes(%q)", text))
	}
	tab.Until(`[...document.querySelectorAll("tr")].some(row => ` + strings.Join(all, " && ") + ")")
}

func TestConsoleShowsDeletes(t *testing.T) {
	t.Parallel()
	const (
		removal   = 65 * time.Minute // three read graces and a quarter
		byAddress = "by 127.0.0.1 (no authentication)"
		leaves    = "Leaves the bucket by"
		notLate   = `!/overdue|--purge|Due for removal/i.test(document.body.innerText)`
	)
	tab := browsertest.Start(t)
	dir, kafka := t.TempDir(), testport.Address(t)
	up := startUp(t, dir, "--shards", "1", "--kafka", kafka, "--gc-max-age", "72h", "--auditor-read-grace", "20m")
	run := func(line string) { cli(t, "", with(strings.Fields(line), "--server", up.url)...).want(t, exitOK) }
	run("topics create orders --partitions 1")
	for _, stream := range []string{"logs/us/a", "jobs/1", "jobs/2", "<u>one</u>", "cut", "people", "topics/orders/0"} {
		cli(t, "{\"id\":1}\n{\"id\":2}\n{\"id\":3}\n", "append", stream, "--ack", "shared", "--server", up.url).want(t, exitOK)
	}

	run("rm --prefix logs/us/ --purge --yes")
	tab.Open(up.url + "/#auditor")
	tab.See("of deleted data remains", leaves)
	tab.Until(notLate)
	status := fetchJSON[health.Status](t, up.url+"/v1/status?objects=false")
	if wait := status.DeadRemoval.LeavesBy.Sub(status.Dead.NextDeadline); wait < removal {
		t.Errorf("deleted rows leave the bucket %v after their deadline, want the graces of %v", wait, removal)
	}
	tab.Click("Storage")
	seeDelete(tab, "logs/us/", "with a purge", "1 stream, 3 rows", byAddress, leaves, "Receipt")
	tab.Until(`document.querySelector(".parts").innerText.includes("` + leaves + `") && ` + notLate)

	run("rm --prefix jobs/ --yes")
	cli(t, "", "rm", "<u>one</u>", "--dir", dir).want(t, exitOK)
	fetchOK(t, http.MethodPost, up.url+"/v1/streams/cut/trim", "", `{"below": "1.14"}`)
	const rowsShown = `document.querySelectorAll(".row").length === `
	tab.Open(up.url + "/#stream?name=people")
	tab.Until(rowsShown + "3")
	run("erase --stream people --where id=2 --reference T-1 --yes")
	tab.Until(rowsShown + `2 && !document.body.innerText.includes('"id":2')`)
	tab.Open(up.url + "/#topic?name=orders&partition=0")
	tab.Until(rowsShown + "3")
	run("erase --topic orders --where id=3 --yes")
	tab.Until(rowsShown + "2")
	deleteFirstRecord(t, kafka, "orders")
	tab.Until(rowsShown + "1")
	tab.Click("Download a range")
	tab.Until(`document.querySelector("[name=first]").value = "290"`)
	tab.Submit("last", "280")
	tab.See("starts at 290, after its end at 280")
	backup := "file://" + t.TempDir()
	cli(t, "", "backup", "run", "--to", backup, "--dir", dir).want(t, exitOK)
	run("topics delete orders")
	tab.Open(up.url + "/#deletes")
	seeDelete(tab, "jobs/", "2 streams", byAddress, leaves)
	seeDelete(tab, "<u>one</u>", "by "+journal.LocalUser(), leaves)
	seeDelete(tab, "cut", "Rows before 1.14", byAddress, leaves)
	seeDelete(tab, "Erasure", "1 row", byAddress, leaves, "Receipt T-1")
	seeDelete(tab, "topics/orders/0", "Trim", byAddress, leaves)
	seeDelete(tab, "orders", "All partitions", byAddress, leaves)
	tab.Until(notLate)
	jobs := fetchJSON[broker.DeletesPage](t, up.url+"/v1/deletes?prefix=jobs/").Deletes
	if len(jobs) != 1 || jobs[0].LeavesBy.Sub(jobs[0].Time) != 72*time.Hour+removal {
		t.Errorf("got %+v, want one delete that leaves the bucket after --gc-max-age and the graces", jobs)
	}

	tab.Open(up.url + "/#storage?prefix=jobs/")
	tab.See("The streams that started with jobs/ were deleted on", byAddress)
	tab.Until(`!document.body.innerText.includes("logs/us/")`)
	tab.Open(up.url + "/#stream?name=jobs/1")
	tab.See("This stream was deleted on", byAddress, leaves)
	tab.Open(up.url + "/#topic?name=orders")
	tab.See("No such topic", "This topic was deleted on", byAddress, leaves)
	tab.Open(up.url + "/#stream?name=topics/orders/0")
	tab.See("This stream has no rows left")
	seeDelete(tab, "Topic deletion", byAddress, leaves)

	tab.Click("Receipts")
	seeDelete(tab, "Purge")
	tab.Submit("reference", fetchJSON[broker.DeletesPage](t, up.url+"/v1/deletes?prefix=logs/us/").Deletes[0].Receipt)
	tab.Until(`document.querySelectorAll("tbody tr").length === 1`)
	seeDelete(tab, "Purge", byAddress)

	cli(t, "", "grace", "--read-grace", "30m", "--dir", dir).want(t, exitOK)
	tab.Open(up.url + "/#deletes")
	seeDelete(tab, "logs/us/", leaves, "later than the receipt's deadline")

	tab.Click("Overview")
	tab.See("All shards, last")
	run("backup undelete " + backup + " --topic orders --include-purged --bootstrap-server " + kafka)
	tab.See("4,294,96") // the positions used, which include the gap in the offsets
	tab.Until(`!/,\d{3} rows.s/.test(document.body.innerText) && document.body.innerText.includes("4,294,96")`)

	missDeadlines(t, dir)
	tab.Click("Storage")
	tab.See("offsets that an import or undelete skipped")
	seeDelete(tab, "logs/us/", "overdue", "Should have left the bucket by")
	seeDelete(tab, "jobs/", leaves)
	tab.Click("Receipt T-1")
	seeDelete(tab, "T-1", "Erasure", "overdue", byAddress)
	tab.Click("Auditor")
	tab.See("3 receipts passed the deadline")
}

func deleteFirstRecord(t *testing.T, address, topic string) {
	t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	request := kmsg.NewPtrDeleteRecordsRequest()
	request.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 1}}}}
	response, err := request.RequestWith(t.Context(), c)
	if err != nil || response.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("DeleteRecords: %+v, %v", response, err)
	}
}

// missDeadlines moves the deadlines of the pending receipts into the past.
func missDeadlines(t *testing.T, dir string) {
	t.Helper()
	db, err := sqlite.Open(t.Context(), sqlite.Options{Path: filepath.Join(dir, "catalog.db")})
	if err != nil {
		t.Fatal(err)
	}
	miss := func() error {
		tasks, err := erasure.Tasks(t.Context(), db, "")
		if err != nil {
			return err
		}
		var all []catalog.StateChange
		for i := range tasks {
			tasks[i].Deadline = tasks[i].Requested
			changes, err := tasks[i].Save()
			if err != nil {
				return err
			}
			all = append(all, changes...)
		}
		_, err = db.UpdateState(t.Context(), all...)
		return err
	}
	err = miss()
	for errors.Is(err, catalog.ErrConflict) { // the auditor has checked one meanwhile
		err = miss()
	}
	if err = errors.Join(err, db.Close()); err != nil {
		t.Fatal(err)
	}
}
