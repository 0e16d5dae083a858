package cli

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/harness/browsertest"
)

// searchedTopic is the topic orders on two writers, with a browser in front.
type searchedTopic struct {
	t      *testing.T
	tab    *browsertest.Tab
	front  *roundRobin
	server string
}

func (s searchedTopic) run(stdin string, args ...string) {
	s.t.Helper()
	cli(s.t, stdin, with(args, "--server", s.server)...).want(s.t, exitOK)
}

// onSearch lets respond answer the search requests whose path has a suffix.
func (s searchedTopic) onSearch(suffix string, respond func(http.ResponseWriter, *http.Request) bool) {
	s.front.intercept.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
		return r.URL.Query().Has("contains") && strings.HasSuffix(r.URL.Path, suffix) && respond(w, r)
	}))
}

func TestConsoleDecodesAndSearchesATopic(t *testing.T) {
	t.Parallel()
	tab := browsertest.Start(t)
	tier := with(shared(t), "--segment-age", "1h", "--kafka", "127.0.0.1:0", "--schema-registry", startSchemaRegistry(t))
	a, b := startWriter(t, tier, t.TempDir(), "--shards", "0-1"), startWriter(t, tier, t.TempDir(), "--shards", "2-3")
	s := searchedTopic{t, tab, newRoundRobin(t, a.url, b.url), a.url}
	s.run("", "topics", "create", "orders", "--partitions", "6")
	s.checkDecoding()
	s.checkPagesWhileTheTopicChanges()
	s.checkStop()
	s.checkFailures()
	s.checkEveryPartOfAWideTopic()
}

func (s searchedTopic) checkDecoding() {
	s.run(framedRecords(), "append", "topics/orders/1", "--format", "envelope")
	s.tab.Open(s.front.url + "/#topic?name=orders&partition=1")
	s.tab.See("offsets 0 to 2")
	s.tab.Until(`(document.querySelectorAll(".row, .row details").forEach(e => (e.open = true)), document.querySelectorAll(".row details[open]").length === 3)`)
	seeMatch(s.tab, `Value schema 9 Not decoded: .* 00 00 00 00 09 ff.*Value Protobuf 2 { "hidden": true }`+
		`.*Key JSON 3 "é" .*Value Avro 1 { "id": 9007199254740993, "note": "<u>x</u>" } Raw bytes 00 00 00 00 01 82`)
	s.tab.Click("Live tail")
	seeMatch(s.tab, `3 records.*Waiting for new records`)
	s.run(framedRecords(), "append", "topics/orders/1", "--format", "envelope")
	seeMatch(s.tab, `6 records(.*"id":9007199254740993){2}`)
	s.tab.Submit("filter", "9007199254740993")
	seeMatch(s.tab, `incomplete. 2 of 6 records matched.*Partition 1: searched only the raw bytes of 2 records`)
}

func (s searchedTopic) checkPagesWhileTheTopicChanges() {
	s.run("", "rm", "topics/orders/1", "--yes")
	s.run(numberedRows(1, 300), "append", "topics/orders/0", "--ack", "shared")
	s.run(numberedRows(301, 330), "append", "topics/orders/0", "--ack", "local")
	seeMatches := func(first, last int) {
		s.tab.Until(fmt.Sprintf(`[...document.querySelectorAll(".line")].map(e => e.textContent + "\n").join("") === %q`, numberedRows(first, last)))
	}
	s.tab.Submit("filter", "ROW")
	s.tab.See("Paused")
	seeMatches(1, 200)

	s.run(numberedRows(331, 400), "append", "topics/orders/0")
	rows := s.server + "/v1/streams/topics%2Forders%2F0"
	kept := fetchJSON[struct{ Seq int }](s.t, rows+"/rows?offset=220&limit=1")
	fetchOK(s.t, http.MethodPost, rows+"/trim", "", fmt.Sprintf(`{"below":"%d"}`, kept.Seq))
	s.tab.Click("Next matches")
	s.tab.See("Searched the whole topic. 310 of 310 records matched (200 on earlier pages)")
	seeMatches(221, 330)
}

func (s searchedTopic) checkStop() {
	var started, cancelled atomic.Int32
	s.onSearch("/rows", func(_ http.ResponseWriter, r *http.Request) bool {
		started.Add(1)
		<-r.Context().Done()
		cancelled.Add(1)
		return true
	})
	s.tab.Submit("filter", "row 400")
	eventually(s.t, "four reads are in flight", func() bool { return started.Load() == 4 })
	s.tab.Click("Stop")
	s.tab.See("Stopped.", "Finished 0 of 6 partitions")
	eventually(s.t, "they are cancelled, and no other has started", func() bool { return cancelled.Load() == 4 && started.Load() == 4 })
	s.front.intercept.Store(nil)
	s.tab.Click("Continue")
	s.tab.See("Searched the whole topic. 1 of 180 records")
}

func (s searchedTopic) checkFailures() {
	s.onSearch("/0/rows", func(http.ResponseWriter, *http.Request) bool { return true }) // no end marker
	s.tab.Submit("filter", "row 39")
	s.tab.See("The search is incomplete.", "Partition 0 failed")
	s.front.intercept.Store(nil)
	s.tab.Click("Retry")
	s.tab.See("Searched the whole topic. 10 of 180 records")

	s.onSearch("/2/rows", func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Query().Has("from") {
			fmt.Fprintln(w, `{"end":true,"searched":{"rows":0}}`)
		} else {
			http.Error(w, `{"code":"lost","from":"1.9"}`, http.StatusInternalServerError)
		}
		return true
	})
	s.tab.Submit("filter", "row 39")
	s.tab.See("The search is incomplete.", "Partition 2: lost")
	s.front.intercept.Store(nil)
}

func (s searchedTopic) checkEveryPartOfAWideTopic() {
	s.run("", "topics", "alter", "orders", "--partitions", "102")
	// The long value's match crosses the boundary between two of the server's windows.
	s.run(`{"key":"NÉEDLE: 1","payload":""}
{"headers":[{"key":"néedle","value":"1"}],"payload":""}
{"payload":"`+strings.Repeat("x", 1<<16-2)+`néedle: 1"}`, "append", "topics/orders/101", "--format", "envelope")
	seeds := []string{fetchJSON[client.Topic](s.t, s.server+"/v1/topics/orders?limit=1").Details[0].Leader}
	producer := newOrdersClient(s.t, seeds, kgo.TransactionalID("id"), kgo.TransactionTimeout(10*time.Minute))
	for _, outcome := range []string{"aborted", "committed", "open"} {
		stopOnError(s.t, producer.BeginTransaction())
		stopOnError(s.t, producer.ProduceSync(s.t.Context(), &kgo.Record{Topic: "orders", Partition: 3, Value: []byte("néedle: 1 " + outcome)}).FirstErr())
		if outcome != "open" {
			stopOnError(s.t, producer.EndTransaction(s.t.Context(), outcome == "committed"))
		}
	}
	s.tab.Submit("filter", "Néedle: 1")
	seeMatch(s.tab, `incomplete. 4 of 184 records matched. Finished 102 of 102 partitions. Partition 3: .* open Kafka transaction.*1 committed`)
}
