package cli

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"go.opentelemetry.io/collector/pdata/plog"

	"github.com/strandline/strandline/internal/harness/browsertest"
)

// webLogs returns records of the service web. Each line is a severity, a space and a body.
func webLogs(lines ...string) plog.Logs {
	logs := plog.NewLogs()
	resource := logs.ResourceLogs().AppendEmpty()
	resource.Resource().Attributes().PutStr("service.name", "web")
	resource.Resource().Attributes().PutStr("host.name", "node-7")
	records := resource.ScopeLogs().AppendEmpty().LogRecords()
	for _, line := range lines {
		severity, body, _ := strings.Cut(line, " ")
		record := records.AppendEmpty()
		record.SetSeverityText(severity)
		record.Body().SetStr(body)
	}
	return logs
}

func TestConsoleShowsAndFiltersLogs(t *testing.T) {
	t.Parallel()
	tab := browsertest.Start(t)
	up := startUp(t, t.TempDir(), "--shards", "1", "--kafka", "127.0.0.1:0")
	send := func(lines ...string) {
		t.Helper()
		if resp := postLogs(t, up.url, webLogs(lines...)); resp.StatusCode != http.StatusOK { //nolint:bodyclose // postLogs closes it
			t.Fatal(resp.Status)
		}
	}
	seeLines := func(lines ...string) {
		t.Helper()
		const shown = `[...document.querySelectorAll(".row:not([hidden]) .line")].map(e => e.textContent).join("\n")`
		tab.Until(fmt.Sprintf(`%s === %q && !document.querySelector("main u")`, shown, strings.Join(lines, "\n")))
	}
	const failed, slow = `ERRORweb <u>timeout</u>\n\x1b[2Jat main`, "WARNweb slow disk"

	// The matches are older than the newest page, so only the server can find them.
	send("ERROR <u>timeout</u>\n\x1b[2Jat main", "Warning slow disk", "INFO timeout is 5s", " no level")
	send(strings.Split(strings.Repeat("DEBUG noise,", 150)+"DEBUG last", ",")...)
	tab.Open(up.url + "/#stream?name=web")
	tab.See("100 rows")
	tab.Submit("filter", "noise")
	tab.See("100 rows with the text", "1.55 to 1.154")
	tab.Click("Older")
	tab.See("1.5 to 1.54")
	tab.Click("Newer")
	tab.See("1.55 to 1.154")
	tab.Submit("filter", "")
	tab.Submit("severity", "warn")
	seeLines(slow, failed)
	tab.See("2 rows with severity warn or above", "without a severity")
	tab.Submit("filter", "TIMEOUT")
	seeLines(failed)
	tab.Click("1.1")
	tab.See("<u>timeout</u>\n", `"host.name": "node-7"`)

	tab.Click("Live tail")
	tab.See("Waiting for new rows with the text")
	send("FATAL other", "INFO timeout again", "FATAL last timeout")
	seeLines("FATALweb last timeout", failed)
	tab.Submit("filter", "node-7") // only the resource has it
	seeLines("FATALweb last timeout", "FATALweb other", slow, failed)
	tab.Open(up.url + "/#stream?name=web&severity=fatal&contains=other")
	seeLines("FATALweb other")
	tab.Submit("filter", "")
	tab.Submit("where", "body=last timeout")
	seeLines("FATALweb last timeout")
	tab.Submit("where", "body=Other")
	tab.See("No rows with the field", "only may match")

	// The Collector's Kafka exporter puts many records into one.
	cli(t, "", "topics", "create", "logs", "--partitions", "1", "--server", up.url).want(t, exitOK)
	for _, logs := range []plog.Logs{webLogs("INFO one", "ERROR two"), webLogs("INFO three")} {
		payload, err := new(plog.ProtoMarshaler).MarshalLogs(logs)
		stopOnError(t, err)
		cli(t, string(payload), "append", "topics/logs/0", "--format", "raw", "--server", up.url).want(t, exitOK)
	}
	tab.Open(up.url + "/#topic?name=logs")
	seeLines("INFOweb three", "INFO2 recordsweb one")
	tab.Submit("severity", "error")
	tab.See("Searched the whole topic. 1 of 2 records matched")
	tab.Until(`document.querySelector(".row").open = true`)
	tab.See("ERROR web two")
	tab.Open(up.url + "/#topic?name=logs")
	seeLines("INFOweb three", "INFO2 recordsweb one")
	tab.Submit("where", "body=three")
	tab.See("1 of 2 records matched")
	seeLines("INFOweb three")
}
