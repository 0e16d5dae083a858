package cli

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/internal/harness/browsertest"
)

const noMarkupOrError = `!document.querySelector("main :is(u, [role=alert]:not([hidden]))")`

// seeMatch waits until the page's text, with single spaces, matches a JavaScript pattern.
func seeMatch(tab *browsertest.Tab, pattern string) {
	tab.Until(fmt.Sprintf(`new RegExp(%q).test(document.body.innerText.replace(/\s+/g, " ")) && %s`, pattern, noMarkupOrError))
}

// respondWith replaces the responses for the paths with a suffix.
func (b *roundRobin) respondWith(suffix, body string) {
	b.intercept.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
		matches := strings.HasSuffix(r.URL.Path, suffix)
		if matches {
			_, _ = fmt.Fprintln(w, body)
		}
		return matches
	}))
}

func TestConsoleBrowsesTopics(t *testing.T) {
	t.Parallel()
	tab := browsertest.Start(t)
	tier := with(shared(t), "--segment-age", "1h", "--kafka", "127.0.0.1:0")
	a, b := startWriter(t, tier, t.TempDir(), "--shards", "0-1"), startWriter(t, tier, t.TempDir(), "--shards", "2-3")
	front := newRoundRobin(t, a.url, b.url)
	run := func(stdin string, args ...string) {
		t.Helper()
		cli(t, stdin, with(args, "--server", a.url)...).want(t, exitOK)
	}
	open := func(fragment string) { tab.Open(front.url + "/#" + fragment) }
	open("topics")
	tab.See("No topics. Produce a record to 127.0.0.1:", "strandline topics create NAME --server "+front.url)
	open("groups")
	tab.See("No consumer groups.")
	open("topic?name=orders")
	tab.Until(`document.querySelector(".error:not([hidden])").textContent.includes("orders")`)

	// Rows 0 to 149 are in partition 0, and the later ones alternate between 1 and 2. Partition 3 is empty.
	run("", "topics", "create", "orders", "--partitions", "4", "--set", "max.message.bytes=2097152")
	var rows [3]string
	for i := range 170 {
		rows[i/150*(1+i%2)] += fmt.Sprintf(`{"ts":%q,"payload":"row %d"}`+"\n", time.Date(2026, 1, 2, 0, i, 0, 0, time.UTC).Format(time.RFC3339), i)
	}
	for i, ack := range []string{"shared", "local", "local"} {
		run(rows[i], "append", fmt.Sprint("topics/orders/", i), "--format", "envelope", "--ack", ack)
	}
	tab.Click("Topics")
	seeMatch(tab, `orders delete No limit set 4 1\d0 `)
	tab.Click("orders")
	seeRows(tab, 70, 169)
	tab.Click("Load more")
	seeRows(tab, 0, 169)
	tab.Submit("place", "2026-01-02 02:47")
	seeMatch(tab, `3 records, oldest first.*row 167.*row 168.*row 169`)
	tab.Submit("partition", "0")
	seeRows(tab, 50, 149)
	tab.Click("Older")
	seeRows(tab, 0, 49)
	tab.Submit("place", "120")
	seeRows(tab, 120, 149)
	tab.Until(`location.hash === "#topic?name=orders&partition=0&offset=120"`)
	tab.Submit("place", "2026-01-02 00:07")
	seeRows(tab, 7, 106)
	downloadOffsets(t, tab, "10", "20", numberedRows(10, 20))
	downloadOffsets(t, tab, "100", "", numberedRows(100, 149))
	downloadOffsets(t, tab, "0", "0", numberedRows(0, 0))
	open("topic?name=orders&partition=2&offset=9")
	seeRows(tab, 169, 169)
	tab.Submit("partition", "3")
	seeMatch(tab, `No records\.`)

	run(`{"key":"<u>k</u>","payload":"","payload_null":true,"headers":[{"key":"<u>h</u>","value":"<u>v</u>"},{"key":"<u>h</u>"},{"key":"b","value_base64":"AP8="}]}
{"key":"","payload":""}
{"key_base64":"AAH/","payload":"`+strings.Repeat("x ", 10_000)+`"}`, "append", "topics/orders/3", "--format", "envelope")
	tab.Click("Newest")
	tab.See("offsets 0 to 2")
	tab.Until(`document.querySelectorAll(".row").forEach(row => (row.open = true)) ?? true`)
	seeMatch(tab, `Key binary, 3 B 00 01 ff Value (x )+truncated.*Key empty Value empty`+
		`.*Key <u>k</u> Headers <u>h</u>: <u>v</u> <u>h</u>: null b: binary, 2 B 00 ff Value null \(tombstone\)`)

	const large = `"offset":9007199254740993`
	front.respondWith("/rows", `{"stream":"topics/orders/3","epoch":1,"seq":999,"ts":"2026-01-02T00:00:00Z",`+large+`,"payload":"far"}`+"\n"+`{"end":true}`)
	tab.Submit("place", "9007199254740992")
	tab.See("The next record has offset 9007199254740993")
	downloads := tab.SaveDownloads()
	tab.Submit("last", "")
	eventually(t, "the download has the exact offset", func() bool {
		file, _ := os.ReadFile(filepath.Join(downloads, "topics_orders_3.ndjson")) // it gets this name once it is complete
		return strings.Contains(string(file), large)
	})
	front.respondWith("/rows", `{"error":{"status":410,"code":"trimmed","from":"1.500","detail":"rows before 1.500 were trimmed"}}`)
	tab.Click("Download a range")
	tab.Submit("last", "")
	tab.See("The download failed: earlier records were deleted.")
	front.intercept.Store(nil)

	tab.Click("Settings")
	seeMatch(tab, `max.message.bytes 2097152 \(2 MiB\) set.*cleanup.policy delete default`)
	tab.Click("Partitions")
	seeMatch(tab, `Partition 0 .* topics/orders/0 \d 0 150 150 `)
	run("", "topics", "alter", "orders", "--partitions", "103")
	open("topic?name=orders&tab=partitions&first=0")
	tab.Click("Next")
	seeMatch(tab, `Partitions 100–102 of 103.*Partition 102 `)
	open("topic?name=orders&partition=103")
	tab.See("no partition 103")

	// An open page follows its topic's creation, first record, changes and deletion.
	open("topic?name=brief")
	tab.Until(`document.querySelector(".error:not([hidden])").textContent.includes("brief")`)
	tab.See("strandline topics list --server " + front.url)
	run("", "topics", "create", "brief", "--partitions", "2")
	seeMatch(tab, `No records\.`)
	run(numberedRows(1, 1), "append", "topics/brief/1")
	seeRows(tab, 1, 1)
	tab.Submit("partition", "1")
	tab.Click("Live tail")
	run("", "topics", "alter", "brief", "--set", "retention.ms=3600000", "--yes")
	seeMatch(tab, `Retention 60 min.*Waiting for new records`)
	run("", "topics", "delete", "brief", "--yes")
	tab.Until(`document.querySelector(".error:not([hidden])") && !document.querySelector(".tile, .tabs, .row, .state")`)
}

// downloadOffsets downloads a range of partition 0 of the topic orders, which the page must show.
func downloadOffsets(t *testing.T, tab *browsertest.Tab, first, last, want string) {
	t.Helper()
	downloads := tab.SaveDownloads()
	tab.Until(fmt.Sprintf(`(document.getElementsByName("first")[0].value = %q) || true`, first))
	tab.Submit("last", last)
	checkDownload(t, filepath.Join(downloads, "topics_orders_0.ndjson"), want)
}

func TestConsoleShowsGroupsAndTransactions(t *testing.T) {
	t.Parallel()
	const group = "<u>billing</u>"
	tab := browsertest.Start(t)
	up := startWithGroups(t, t.TempDir())
	seeds := []string{fetchJSON[struct{ Details []struct{ Leader string } }](t, up.url+"/v1/topics/orders").Details[0].Leader}
	member := newOrdersClient(t, seeds, kgo.ConsumeTopics("orders"), kgo.ConsumerGroup(group), kgo.ClientID("<u>app</u>"), kgo.DisableAutoCommit())
	stopOnError(t, member.PollFetches(t.Context()).Err())
	front := newRoundRobin(t, up.url)
	tab.Open(front.url)
	seeMatch(tab, `Total lag 3 records 3 in groups`)
	tab.Click("Cursors")
	seeMatch(tab, `Need a reset.*Total lag 3 records`)
	tab.Click("Groups")
	seeMatch(tab, group+` Stable orders 1 3 .*done Empty orders 0 0 –`)
	tab.Click(group)
	seeMatch(tab, `Lag in records Peak \d.*orders 0 <u>app</u> \S+ 2 5 3 `)
	tab.Click("Members")
	seeMatch(tab, `<u>app</u> <u>app</u>-\S+ \S+ orders 0`)
	tab.Click("orders")
	tab.Click("Consumers")
	seeMatch(tab, group+` 1 1 3 .*done 0 1 0 `)
	tab.Click(group)
	tab.Click("2")
	seeRows(tab, 3, 5)

	producer := newOrdersClient(t, seeds, kgo.TransactionalID("id"), kgo.TransactionTimeout(10*time.Minute))
	for _, value := range []string{"dropped", "row 6", "pending"} {
		stopOnError(t, producer.BeginTransaction())
		stopOnError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr())
		if value != "pending" {
			stopOnError(t, producer.EndTransaction(t.Context(), value != "dropped"))
		}
	}
	tab.Click("Newest")
	seeRows(tab, 1, 6)
	tab.See("1 offset compacted, aborted or skipped", "stopped at an open Kafka transaction")
	tab.Click("Download a range")
	tab.Until(`document.getElementsByName("first")[0].value === "0" && document.getElementsByName("last")[0].value === "6"`)
	downloadOffsets(t, tab, "3", "5", numberedRows(4, 5)) // offset 5 was aborted
	downloadOffsets(t, tab, "5", "6", numberedRows(6, 6))
	tab.Open(front.url + "/#stream?name=topics/orders/0&from=start")
	seeMatch(tab, `6 rows, .*stopped at an open Kafka transaction`)

	wide := make([]string, 10_000)
	for i := range wide {
		wide[i] = fmt.Sprintf(`{"partition":%d,"offset":-1,"lag":%[1]d}`, i)
	}
	front.respondWith("/v1/groups", `{"groups":[{"topic":"wide","total":{"records":1,"seconds":1},"partitions":[`+strings.Join(wide, ",")+`]}]}`)
	tab.Open(front.url + "/#group?name=" + url.QueryEscape(group))
	tab.See("1–50 of 10,000")
	tab.Click("Largest lag first")
	tab.Click("Next page")
	seeMatch(tab, `51–100 of 10,000\D*wide 9949 – none `)

	front.intercept.Store(nil)
	tab.Open(front.url + "/#group?name=done")
	seeMatch(tab, `Lag in records.*orders 0 – 5 `)
	cli(t, "", "groups", "delete", "done", "--server", up.url).want(t, exitOK)
	tab.Until(`document.querySelector(".error:not([hidden])") && !document.querySelector(".tile, .tabs, table, .chart")`)

	status := string(fetchOK(t, http.MethodGet, up.url+"/v1/status?objects=false", "", ""))
	front.respondWith("/v1/status", `{"volumes":[{"id":"v","address":"gone","writer_dead":true}],`+status[1:])
	tab.Click("Overview")
	seeMatch(tab, `Writers.*gone dead `)
	seeMatch(tab, `Kafka Address: 127\.0\.0\.1:\d+ 1 topic with 1 partition: orders`)
	tab.Until(`document.querySelector('main a[href="#topic?name=orders"]') !== null`)

	checkTeamSeesOnlyItsTopics(t, tab)
}

func checkTeamSeesOnlyItsTopics(t *testing.T, tab *browsertest.Tab) {
	dir := t.TempDir()
	up := startWithGroups(t, dir)
	cli(t, "", "topics", "create", "secret", "--server", up.url).want(t, exitOK)
	up.end(t)
	keys := newKeyring(t, "team view --streams topics/orders/ --cursors done")
	tab.Open(start(t, "reader", "--dir", dir, "--token-file", keys.file).url + "/#topics")
	tab.Submit("token", keys.tokens["team"])
	tab.See("orders")
	for _, view := range [][2]string{
		{"Topics", "No limit set 1 5 "}, {"orders", "5 Can include compacted.*row 5"}, {"Consumers", "done 0 1 0 .*Peak"}, {"done", "orders 0 – 5 5 0"}, {"Groups", "done Empty orders"}, {"Cursors", "Total lag 0 records"},
	} {
		tab.Click(view[0])
		seeMatch(tab, "^(?!.*(secret|billing)).*"+view[1])
	}
	tab.Until(`location.hash = "topic?name=secret"`)
	tab.Until(`document.querySelector(".error:not([hidden])") && !document.querySelector(".tabs")`)
}
