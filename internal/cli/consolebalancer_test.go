package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/internal/harness/browsertest"
	"github.com/strandline/strandline/internal/httpapi"
)

// roundRobin sends the requests for each path to its servers in turn.
type roundRobin struct {
	url string
	// intercept, if set, may respond instead of the server, and reports whether it did.
	intercept atomic.Pointer[func(http.ResponseWriter, *http.Request) bool]

	mu      sync.Mutex
	servers []string
	turns   map[string]int
}

func newRoundRobin(t *testing.T, servers ...string) *roundRobin {
	t.Helper()
	b := &roundRobin{servers: servers, turns: map[string]int{}}
	proxy := &httputil.ReverseProxy{
		Rewrite:      b.rewrite,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f := b.intercept.Load(); f == nil || !(*f)(w, r) {
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(func() {
		front.CloseClientConnections()
		front.Close()
	})
	b.url = front.URL
	return b
}

func (b *roundRobin) rewrite(r *httputil.ProxyRequest) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.turns[r.In.URL.Path]++
	r.SetURL(&url.URL{Scheme: "http", Host: strings.TrimPrefix(b.servers[b.turns[r.In.URL.Path]%len(b.servers)], "http://")})
}

func (b *roundRobin) use(servers ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.servers = servers
}

func numberedRows(first, last int) string {
	var rows strings.Builder
	for i := first; i <= last; i++ {
		fmt.Fprintf(&rows, "row %d\n", i)
	}
	return rows.String()
}

// seeRows waits until the page shows exactly these numbered rows, newest first.
func seeRows(tab *browsertest.Tab, first, last int) {
	tab.Until(fmt.Sprintf(`[...document.querySelectorAll(".row:not([hidden]) .line")].map(e => e.textContent + "\n").reverse().join("") === %q`, numberedRows(first, last)))
}

func TestConsoleFiguresBehindBalancer(t *testing.T) {
	t.Parallel()
	tab := browsertest.Start(t)
	tier := with(shared(t), "--segment-age", "1h", "--ack", "local")
	a := startWriter(t, tier, t.TempDir(), "--shards", "0-1")
	// The other writers reach b through a proxy, which can make it silent while its lease is valid.
	toB := newRoundRobin(t, a.url)
	b := startWriter(t, tier, t.TempDir(), "--shards", "2-3", "--advertise", toB.url)
	toB.use(b.url)
	cli(t, "1\n2\n", "append", streamOf(4, 0), "--server", a.url).want(t, exitOK)
	cli(t, "1\n2\n3\n", "append", streamOf(4, 3), "--server", b.url).want(t, exitOK)

	front := newRoundRobin(t, a.url, b.url)
	tab.Open(front.url)
	tab.Until(`/Not yet in the bucket\s+5 rows\s+All shards/.test(document.body.innerText) && document.querySelectorAll(".badge.good").length === 2`)
	tab.Until(`/Ingest rate\s+0 rows\/s/.test(document.body.innerText) && document.querySelectorAll(".tile > .chart path[d*=L]").length === 2`)
	for _, address := range []string{a.url, toB.url} {
		tab.Until(fmt.Sprintf(`[...document.querySelectorAll("tr")].some(r => r.cells[0].textContent === %q && r.lastChild.textContent.includes("$"))`, address))
	}

	front.use(a.url)
	silent := func(w http.ResponseWriter, _ *http.Request) bool {
		w.WriteHeader(http.StatusBadGateway)
		return true
	}
	toB.intercept.Store(&silent)
	tab.See("not responding", "≥ 2 rows", "Unknown for 2 shards")
	tab.Until(`document.querySelectorAll(".badge.good").length === 1`)
}

func TestConsoleBrowsesBehindBalancer(t *testing.T) {
	t.Parallel()
	tab := browsertest.Start(t)
	downloads, tier, name := tab.SaveDownloads(), shared(t), streamOf(2, 1)
	write := func(server, stream string, first, last int, args ...string) {
		t.Helper()
		cli(t, numberedRows(first, last), with(args, "append", stream, "--server", server)...).want(t, exitOK)
	}
	// Rows 1 to 130 are in the first epoch, where another stream leaves gaps between their seqs.
	cli(t, "", with(tier, "topology", "set", "--shards", "1")...).want(t, exitOK)
	old := startWriter(t, tier, t.TempDir())
	write(old.url, name, 1, 30)
	write(old.url, "other", 1, 7)
	write(old.url, name, 31, 130)
	old.end(t)
	cli(t, "", with(tier, "topology", "set", "--shards", "2")...).want(t, exitOK)
	a := startWriter(t, tier, t.TempDir(), "--shards", "0", "--segment-age", "1h")
	b := startWriter(t, tier, t.TempDir(), "--shards", "1", "--segment-age", "1h")
	write(b.url, name, 131, 200)
	b.flush(t)
	write(b.url, name, 201, 330, "--ack", "local") // not published

	front := newRoundRobin(t, a.url, b.url)
	tab.Open(front.url + "/#stream?name=" + name)
	seeRows(tab, 231, 330)
	step := func(button string, first, last int) {
		tab.Click(button)
		seeRows(tab, first, last)
	}
	step("Older", 131, 230)
	step("Older", 31, 130)
	step("Older", 1, 30)
	step("Older", 1, 30)
	tab.See("No older rows")
	step("Newer", 31, 130)
	step("Newer", 131, 230)
	step("Newer", 231, 330)
	write(a.url, name, 331, 333, "--ack", "local")
	step("Newer", 331, 333)
	step("Older", 231, 330)
	tab.Until("history.back() ?? true")
	seeRows(tab, 331, 333)
	tab.Submit("place", "1.100")
	seeRows(tab, 93, 192)
	tab.Until(`[...document.querySelectorAll(".target .line")].some(e => e.textContent === "row 93" && e.getBoundingClientRect().bottom <= innerHeight)`)

	for _, key := range strings.Split("/ROW 19", "") {
		tab.Press(key)
	}
	seeRows(tab, 190, 192)
	tab.Until(`document.querySelector(".row summary").focus() ?? !document.querySelector(".payload")`)
	tab.Press("ArrowDown")
	tab.Press("Enter")
	tab.Until(`document.querySelector(".payload").innerText === "row 191"`)

	tab.Click("Download a range")
	tab.Until(`document.getElementsByName("last")[0].value === "2.62"`)
	tab.Submit("last", "")
	tab.See("Downloaded 241 rows")
	checkDownload(t, filepath.Join(downloads, name+".ndjson"), numberedRows(93, 333))

	truncate := func(w http.ResponseWriter, r *http.Request) bool {
		if !strings.HasSuffix(r.URL.Path, "/rows") {
			return false
		}
		_, _ = fmt.Fprintln(w, `{"epoch":1,"seq":100,"payload":"row 93"}`)
		return true
	}
	front.intercept.Store(&truncate)
	tab.Submit("last", "")
	tab.See("truncated. No file was saved")
	front.intercept.Store(nil)

	// A reader gets the unpublished rows from their writer.
	front.use(start(t, with(tier, "reader")...).url)
	tab.Open(front.url + "/#stream?name=" + name)
	seeRows(tab, 234, 333)
	front.use(a.url, b.url)

	step("Oldest", 1, 100)
	cli(t, "", "trim", name, "2.21", "--server", a.url).want(t, exitOK)
	tab.See("100 rows of this page have been deleted")
	tab.Until(`!document.querySelector(".row")`)
	step("Newer", 151, 250)
	tab.Until(`document.querySelector(".state .warning")`)
	step("Older", 151, 250)
	tab.See("No older rows")
	step("Newest", 234, 333)
	step("Older", 151, 233)
	cli(t, "", "trim", name, "2.31", "--server", a.url).want(t, exitOK)
	seeRows(tab, 161, 233)
	cli(t, "", "rm", name, "--server", a.url).want(t, exitOK)
	tab.See("83 rows of this page have been deleted")

	cli(t, "caf\xe9 is closed\n\x00\x01\xff\n", "append", "latin1", "--format", "lines", "--server", a.url).want(t, exitOK)
	tab.Open(front.url + "/#stream?name=latin1")
	tab.See("caf\ufffd is closed", "00 01 ff")
	if files, err := os.ReadDir(downloads); err != nil || len(files) != 1 {
		t.Errorf("want only the complete download, got %v (%v)", files, err)
	}
}

func checkDownload(t *testing.T, path, want string) {
	t.Helper()
	var file []byte
	eventually(t, "the browser has saved "+path, func() bool {
		file, _ = os.ReadFile(path) // it gets this name once it is complete
		return len(file) > 0
	})
	var got strings.Builder
	for text := range strings.Lines(string(file)) {
		var line httpapi.Line
		if err := json.Unmarshal([]byte(text), &line); err != nil || line.Payload == nil {
			t.Fatalf("line %q: %v", text, err)
		}
		fmt.Fprintln(&got, *line.Payload)
	}
	if got.String() != want {
		t.Errorf("the download has the rows:\n%s", &got)
	}
}

func TestEstimatedCursorLagIsTheSameOnEveryWriter(t *testing.T) {
	t.Parallel()
	tier, name := with(shared(t), "--segment-age", "1h"), streamOf(4, 0)
	owner := startWriter(t, tier, t.TempDir(), "--shards", "0-1")
	other := startWriter(t, tier, t.TempDir(), "--shards", "2-3")
	cli(t, numberedRows(1, 5), "append", name, "--ack", "shared", "--server", owner.url).want(t, exitOK)
	cli(t, "", "consume", name, "--name", "c", "--limit", "1", "--server", owner.url).want(t, exitOK)
	cli(t, numberedRows(6, 8), "append", name, "--ack", "local", "--server", owner.url).want(t, exitOK)
	for address, want := range map[string]int{
		owner.url + "/v1/cursors": 7, owner.url + "/v1/cursors?estimate=true": 4, other.url + "/v1/cursors?estimate=true": 4,
	} {
		if got := fetchJSON[struct{ Cursors []struct{ Lag int } }](t, address).Cursors; len(got) != 1 || got[0].Lag != want {
			t.Errorf("%s: got %v, want a lag of %d", address, got, want)
		}
	}
}

func TestConsoleWithViewAndLimitedTokens(t *testing.T) {
	t.Parallel()
	tab := browsertest.Start(t)
	keys := newKeyring(t, "writer append,read", "viewer view", "team view --streams team/")
	tier := with(shared(t), "--token-file", keys.file)
	a, b := startWriter(t, tier, t.TempDir(), "--shards", "0-1"), startWriter(t, tier, t.TempDir(), "--shards", "2-3")
	for _, name := range []string{"team/orders", "secret/orders"} {
		via := []string{"--server", a.url, "--token-from", keys.from("writer")}
		cli(t, numberedRows(1, 3), with(via, "append", name, "--ack", "shared")...).want(t, exitOK)
		cli(t, "", with(via, "consume", name, "--name", "mailer", "--limit", "1")...).want(t, exitOK)
	}
	front := newRoundRobin(t, a.url, b.url)
	const noError = `!document.querySelector("[role=alert]:not([hidden])")`

	tab.Open(front.url)
	tab.Submit("token", keys.tokens["viewer"])
	tab.Until(`document.querySelectorAll(".badge.good").length === 2`)
	for _, view := range [][2]string{
		{"Storage", "100%"}, {"seg/", "Why"}, {"Auditor", "Backlog"}, {"Cursors", "mailer"}, {"Streams", "Counts, sizes"}, {"secret/orders", "row 3"},
	} {
		tab.Click(view[0])
		tab.See(view[1])
		tab.Until(noError)
	}

	// The open stream is not the team's. That is an error, but the token stays signed in.
	tab.Click("Sign out")
	tab.Submit("token", keys.tokens["team"])
	tab.Until(`document.querySelector(".state .error:not([hidden])") && !document.querySelector(".row")`)
	forbidden := func(_ http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == "/metrics" || strings.HasPrefix(r.URL.Path, "/v1/") && !strings.HasPrefix(r.URL.Path, "/v1/streams") && r.URL.Path != "/v1/cursors" && r.URL.Path != "/v1/lag" && r.URL.Path != "/v1/usage" && r.URL.Path != "/v1/deletes" && r.URL.Path != "/v1/receipts" {
			t.Errorf("a limited token requested %s", r.URL.Path)
		}
		return false
	}
	front.intercept.Store(&forbidden)
	tab.Click("Strandline")
	tab.Until(`document.title.startsWith("Streams") && document.querySelector("nav").innerText.split(/\s+/).join() === "Topics,Groups,Streams,Cursors,Storage,Receipts"`)
	for _, view := range [][2]string{{"Storage", "only the streams of your token"}, {"Receipts", "No receipts."}, {"Streams", "team/orders"}, {"Cursors", "mailer"}, {"team/orders", "Retention"}, {"Live tail", "Waiting for new rows"}} {
		tab.Click(view[0])
		tab.See(view[1])
		tab.Until(noError + ` && !document.body.innerText.includes("secret")`)
	}
	seeRows(tab, 1, 3)
}
