package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/internal/harness/browsertest"
	"github.com/strandline/strandline/internal/harness/pgserver"
	"github.com/strandline/strandline/internal/httpapi"
	"github.com/strandline/strandline/internal/server/health"
)

func TestConsoleInBrowser(t *testing.T) {
	t.Parallel()
	const name, markup = `<img src=x>/a&b#c?%`, `<script>document.body.remove()</script><u>row</u>`
	const noMarkup = `!document.querySelector("main :is(img, script, u)")`
	tab := browsertest.Start(t)
	dir, keys := t.TempDir(), newKeyring(t, "viewer read", "writer append,admin")
	up := startUp(t, dir, "--shards", "1", "--token-file", keys.file, "--auditor-read-grace", "1s", "--settle-age", "1s")
	write := func(stdin string, args ...string) {
		t.Helper()
		cli(t, stdin, append(args, "--server", up.url, "--token-from", keys.from("writer"))...).want(t, exitOK)
	}

	// The browser connects through a proxy that adds a path prefix, checks URLs and can fail.
	target, err := url.Parse(up.url)
	if err != nil {
		t.Fatal(err)
	}
	forward := http.StripPrefix("/logs", httputil.NewSingleHostReverseProxy(target))
	var down, mayRead atomic.Bool
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		route := filepath.Base(r.URL.Path)
		if strings.Contains(r.RequestURI, keys.tokens["viewer"]) || r.Method != http.MethodGet ||
			route == "status" && r.URL.Query().Get("objects") != "false" || (route == "rows" || route == "explain") && !mayRead.Load() {
			t.Errorf("unexpected request %s %s", r.Method, r.RequestURI)
		}
		if down.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	defer func() {
		down.Store(true)
		proxy.CloseClientConnections()
		proxy.Close()
	}()
	home := proxy.URL + "/logs/"

	tab.Open(home)
	tab.Submit("token", keys.tokens["writer"])
	tab.See("does not have the view or read scope")
	tab.Submit("token", keys.tokens["viewer"])
	tab.See("Healthy", "strandline append greetings --server "+proxy.URL+"/logs --token-from FILE", "Estimated request bill", "stored in one directory")
	tab.Until(`(() => { try { document.createElement("p").innerHTML = "x" } catch { return true } })()`)

	write(markup+"\n", "append", name, "--ack", "shared")
	tab.Click("Storage")
	tab.See("1 settled", "100%")
	tab.Click("Auditor")
	tab.See("Compacted 1 slot")
	tab.Click("Streams")
	tab.See(name)
	tab.Until(noMarkup)

	beginTransaction(t, dir, markup)
	tab.Click("Cursors")
	tab.See("Open Kafka transactions", markup, "orders")
	tab.Until(noMarkup)

	mayRead.Store(true)
	tab.Click("Storage")
	tab.Click("pack/")
	tab.See("Referenced by 1 stream")
	tab.Until(noMarkup)
	tab.Open(home + "#stream?name=" + url.QueryEscape(name))
	tab.See(markup)
	tab.Click("Live tail")
	tab.See("Waiting for new rows", markup)
	write(`{"id":12345678901234567890}`+"\n", "append", name)
	tab.See(`{"id":12345678901234567890}`)
	tab.Click("1.2")
	tab.See(`"id": 12345678901234567890`)

	down.Store(true)
	proxy.CloseClientConnections()
	tab.See("Connection lost")
	fetchOK(t, http.MethodPost, up.url+"/v1/logs", keys.tokens["writer"], fmt.Sprintf(`{"resourceLogs": [{
		"resource": {"attributes": [{"key": "service.name", "value": {"stringValue": %q}}]},
		"scopeLogs": [{"logRecords": [{"severityNumber": 17, "body": {"stringValue": "<u>failed</u>"},
		"attributes": [{"key": "code", "value": {"intValue": "-7"}}]}]}]}]}`, name))
	down.Store(false)
	tab.See("ERROR", "<u>failed</u>", "code=-7")
	tab.Until(`document.getElementById("offline").hidden && document.querySelectorAll(".row").length === 3 && ` + noMarkup)

	tab.Click("Storage")
	tab.See("pack/")
	write("", "rm", name, "--purge")
	tab.See("No objects.")
	tab.Click("Auditor")
	tab.Until(`/Deleted \d+ objects? with no live rows/.test(document.body.innerText)`)
	tab.Click("Storage")
	seeDelete(tab, "Name removed", "by token writer", "Left the bucket by")
	tab.Until(`!document.body.innerText.includes("a&b#c")`)
}

func TestConsoleAfterReshard(t *testing.T) {
	t.Parallel()
	tab := browsertest.Start(t)
	const name = "a\u202ebc"
	h := newEpochHistory(t)
	h.epoch(1, name, name)
	up := startUp(t, h.dir)
	h.run("consumers", "create", "0", "billing")
	up.end(t)
	h.epoch(2, name)
	h.run("retention", "set", "a", "--age", "7d")
	h.run("consume", name, "--name", "<u>mailer</u>", "--limit", "1")
	up = startUp(t, h.dir)
	tab.Open(up.url + "/#stream?since=2020-01-02+03:04:05.678Z&name=" + url.QueryEscape(name))
	tab.Click("Cursors and consumers")
	tab.See("billing: 3", `a\u202ebc`, "7d", "Rule for prefix", "<u>mailer</u>", "2 rows")
	tab.Until(`document.querySelectorAll(".row").length === 3`)
	tab.Click("Cursors")
	tab.Until(`/<u>mailer<.u>\s+a.u202ebc\s+1.2\s+2 rows.*billing.*3 rows/s.test(document.body.innerText) && document.querySelector("td .chart")`)
	tab.Press("/")
	tab.Press("z")
	tab.See("No cursors found")
	tab.Click("Auditor")
	tab.See("A topology change closed shard 0 of epoch 1")
	tab.Until(`!document.body.innerText.includes("quarantined")`)
}

func fetchOK(t *testing.T, method, address, token, body string) []byte {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, address, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", "Bearer "+token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	got, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %d %s (%v)", method, address, resp.StatusCode, got, err)
	}
	return got
}

func fetchJSON[T any](t *testing.T, address string) (out T) {
	t.Helper()
	if err := json.Unmarshal(fetchOK(t, http.MethodGet, address, "", ""), &out); err != nil {
		t.Fatal(err)
	}
	return out
}

func TestConsoleRoutes(t *testing.T) {
	t.Parallel()
	for name, catalogURL := range map[string]func(testing.TB) string{
		"sqlite":   func(t testing.TB) string { return "sqlite://" + filepath.Join(t.TempDir(), "catalog.db") },
		"postgres": pgserver.NewDatabase,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			backend := []string{"--dir", t.TempDir(), "--catalog", catalogURL(t), "--store", "standard=file://" + t.TempDir()}
			with := func(args ...string) []string { return append(args, backend...) }
			up := start(t, with("up", "--shards", "2")...)
			for _, stream := range []string{"a", "b", "c"} {
				cli(t, strings.Repeat("row\n", 10), "append", stream, "--ack", "shared", "--server", up.url).want(t, exitOK)
			}
			up.end(t)
			server := start(t, with("reader")...).url
			if problems := fetchJSON[struct{ Problems []health.Problem }](t, server+"/v1/status?objects=false").Problems; len(problems) == 0 {
				t.Error("a deployment without a writer has no problems")
			}
			before := checkLiveBytes(t, server, 10, 10, 10)
			cli(t, "", with("trim", "a", "6")...).want(t, exitOK)
			cli(t, "", with("rm", "b")...).want(t, exitOK)
			if after := checkLiveBytes(t, server, 5, 0, 10); after >= before*2/3 {
				t.Errorf("deleting half the rows changed the live bytes from %d to %d", before, after)
			}
			for _, path := range []string{"events?before=x", "events?limit=0", "objects?limit=1001", "storage?x=1", "streams?details=x"} {
				if status, _ := answered(t, http.DefaultClient, http.MethodGet, server+"/v1/"+path, ""); status != http.StatusBadRequest {
					t.Errorf("%s: status %d", path, status)
				}
			}
			cli(t, "", with("events", "--json")...).want(t, exitOK, `"events": [`)
			cli(t, "", with("events", "--limit", "0")...).want(t, exitUsage, "--limit")
		})
	}
}

// checkLiveBytes checks the rows of streams a, b and c, and that streams, objects and the total agree in size.
func checkLiveBytes(t *testing.T, server string, rows ...int64) int64 {
	t.Helper()
	type sized struct {
		Key  string
		Live int64 `json:"live_bytes"`
	}
	var inStreams, inObjects int64
	for i, stream := range []string{"a", "b", "c"} {
		d := fetchJSON[httpapi.StreamOut](t, server+"/v1/streams?details=true&prefix="+stream).Details
		if inStreams += d.Bytes; d.Rows != rows[i] {
			t.Errorf("stream %s has %d rows, want %d", stream, d.Rows, rows[i])
		}
	}
	var keys []string
	for after := ""; ; {
		page := fetchJSON[struct {
			Objects []sized
			Next    string
		}](t, server+"/v1/objects?limit=1&after="+url.QueryEscape(after))
		for _, o := range page.Objects {
			keys, inObjects = append(keys, o.Key), inObjects+o.Live
		}
		if after = page.Next; after == "" {
			break
		}
	}
	total := fetchJSON[sized](t, server+"/v1/storage").Live
	if len(keys) < 3 || !slices.IsSorted(keys) || total != inObjects || max(total-inStreams, inStreams-total) > 1 {
		t.Errorf("live bytes: %d in total, %d in streams, %d in objects %v", total, inStreams, inObjects, keys)
	}
	return total
}

func TestConsoleOnEveryRole(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := startUp(t, dir)
	cache := serve(t, "cache", "--store", "standard=file://"+filepath.Join(dir, "bucket"), "--cache-dir", t.TempDir(), "--listen", "127.0.0.1:0")
	for _, server := range []*running{up, start(t, "reader", "--dir", dir), start(t, "auditor", "--dir", dir), cache} {
		if page := fetchOK(t, http.MethodGet, server.url, "", ""); !strings.Contains(string(page), "console/app.js") {
			t.Errorf("%s serves %s", server.url, page)
		}
	}
	if !strings.Contains(up.errs.String(), up.url+"/") {
		t.Errorf("up did not print the console's URL: %s", up.errs)
	}
}
