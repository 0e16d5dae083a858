package cli

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/strandline/strandline/internal/harness/browsertest"
	"github.com/strandline/strandline/internal/harness/effort"
)

// labelsFit is true if no label of the treemap is cut off.
const labelsFit = `[...document.querySelectorAll(".cell b")].every((b) => b.scrollWidth <= b.clientWidth && b.offsetHeight < b.parentElement.offsetHeight)`

func TestConsoleWithManyStreams(t *testing.T) {
	effort.Large(t)
	t.Parallel()
	tab := browsertest.Start(t)
	up := startUp(t, t.TempDir(), "--shards", "1", "--segment-age", "1h")
	front := newRoundRobin(t, up.url)
	run := func(stdin string, args ...string) {
		t.Helper()
		cli(t, stdin, with(args, "--server", up.url)...).want(t, exitOK)
	}
	open := func(fragment string) { tab.Open(front.url + "/#" + fragment) }

	// An open page shows a stream's first row, and points out later ones.
	const name = "logs/eu/checkout 注文"
	downloads := tab.SaveDownloads()
	open("stream?name=" + name)
	tab.See("No rows of this stream were found")
	run(numberedRows(1, 2), "append", name, "--ack", "local")
	seeRows(tab, 1, 2)
	tab.Until(`document.querySelector(".row time").checkVisibility() && innerWidth <= 800`) // the layout for phones
	tab.Submit("last", "")
	checkDownload(t, filepath.Join(downloads, "logs_eu_checkout_注文.ndjson"), numberedRows(1, 2))

	tab.Click("Overview")
	tab.See("1 shard, at least 1 stream,") // the catalog has none yet
	open("stream?name=" + name)
	seeRows(tab, 1, 2)

	var rows strings.Builder
	add := func(stream string) { fmt.Fprintf(&rows, "{\"s\":%q}\n", stream) }
	for i := range 300 {
		add(fmt.Sprintf("jobs/job-%03d", i))
	}
	for i := range 67 {
		add(fmt.Sprintf("apps/svc-%02d/log", i))
	}
	run(rows.String(), "append", "--key-field", "s", "--ack", "shared")
	tab.Until(`document.querySelector(".tile strong").innerText === "2" && !document.body.innerText.includes("have arrived")`)
	run("later\n", "append", name, "--ack", "shared")
	tab.See("New rows have arrived")

	checkStreamList(tab, open)
	checkTreemap(tab, open)
	checkEstimatesAreMarked(tab, front)
	checkSuggestedCommands(tab, front.url)
	checkStalePagesAreMarked(tab, front)
}

func checkStreamList(tab *browsertest.Tab, open func(string)) {
	open("streams?prefix=jobs/&after=jobs/job-099")
	seeMatch(tab, `jobs/job-100 .*101–150 of 300 streams`)
	tab.Click("Previous page")
	seeMatch(tab, `jobs/job-050 .*51–100 of 300 streams`)
	tab.Click("Previous page")
	seeMatch(tab, `jobs/job-000 .* 1–50 of 300 streams`)
	tab.Submit("prefix", "Checkout")
	seeMatch(tab, `No stream's name starts with “Checkout”.*: 1 logs/eu/checkout`)
	tab.Submit("prefix", " logs/")
	seeMatch(tab, `logs/eu/checkout 注文 3 .* 1 stream`)
	open("nothing")
	tab.See("Page not found")
}

func checkTreemap(tab *browsertest.Tab, open func(string)) {
	open("storage?prefix=jobs/")
	seeMatch(tab, `<\$0.01 a month.*job-0\* 100 streams.* of 300`)
	tab.Until(labelsFit)
	tab.Click("job-2*")
	tab.Click("job-29*")
	tab.Click("job-299")
	tab.See(`{"s":"jobs/job-299"}`)

	open("storage?prefix=apps/")
	tab.See("of 67")
	tab.Until(labelsFit + ` && [...document.querySelectorAll(".cell")].every((cell) => cell.href && cell.title)`)
	tab.Until(`document.querySelector(".cell").dispatchEvent(new Event("focusin", {bubbles: true})) && document.querySelector(".readout").innerText.startsWith("apps/svc-")`)
}

func checkEstimatesAreMarked(tab *browsertest.Tab, front *roundRobin) {
	front.respondWith("/v1/streams", `{"stream":"jobs/job-000","live_from":{"epoch":1,"seq":1},"last":{"epoch":1,"seq":9},"details":{"rows":8,"bytes":9,"estimated":true}}`+"\n"+`{"end":true}`)
	defer front.intercept.Store(nil)
	tab.Click("Streams")
	seeMatch(tab, `jobs/job-000 ≈ 8 ≈ 9 B`)
	tab.Click("jobs/job-000")
	seeMatch(tab, `Uploaded rows ≈ 8 A rough estimate`)
}

// checkSuggestedCommands checks that the console adds --server to exactly the commands that take it.
func checkSuggestedCommands(tab *browsertest.Tab, server string) {
	const module = `(await import("./console/commands.js"))`
	leaves((&app{}).root(), "", func(path string, cmd *cobra.Command) {
		want := "strandline " + path
		if cmd.Flag("server") != nil {
			want += " --server " + server
		}
		tab.Until(fmt.Sprintf(`%s.commandLine(%q) === %q`, module, path, want))
	})
	for text, want := range map[string]string{
		"Run: strandline receipts ls --state pending, and then strandline receipts show ID": "Run: strandline receipts ls --state pending --server URL, and then strandline receipts show ID --server URL",
		"Run: strandline auditor (strandline up includes one)":                              "Run: strandline auditor (with the server's --dir, or its --catalog and --store) (strandline up includes one)",
		"Run: strandline ready --server http://a.example:1":                                 "Run: strandline ready --server http://a.example:1",
	} {
		tab.Until(fmt.Sprintf(`(await import("./console/dom.js")).h("p", {}, %s.advice(%q)).textContent === %q`, module, text, strings.ReplaceAll(want, "URL", server)))
	}
}

func checkStalePagesAreMarked(tab *browsertest.Tab, front *roundRobin) {
	const green = `((heading) => getComputedStyle(heading).color !== getComputedStyle(document.querySelector(".muted")).color)(document.querySelector(".verdict h2"))`
	tab.Click("Overview")
	seeMatch(tab, `Healthy 1 shard, 368 streams.*Live bytes \S+ KiB <\$0.01 a month`)
	tab.Until(green + ` && !document.body.innerText.includes("Last seen")`)

	// The verdict is out of date both if the status fails and if the server is gone.
	fail := func(code int) {
		front.intercept.Store(new(func(w http.ResponseWriter, _ *http.Request) bool {
			w.WriteHeader(code)
			return true
		}))
	}
	fail(http.StatusInternalServerError)
	tab.See("The figures shown are from")
	tab.Until(`!` + green + ` && /Last seen at \d\d:\d\d:\d\d UTC: Healthy/.test(document.body.innerText)`)
	fail(http.StatusBadGateway)
	tab.See("Connection lost. The server was last seen at")
	tab.Until(`!` + green)
	front.intercept.Store(nil)

	// This page polls nothing.
	tab.Click("Users")
	tab.See("--token-file")
	tab.Until(`!document.body.matches(".stale")`)
	fail(http.StatusBadGateway)
	tab.See("Connection lost")
}
