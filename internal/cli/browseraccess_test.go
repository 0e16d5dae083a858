package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/browsertest"
)

func TestBasicAuthenticationIsForwarded(t *testing.T) {
	t.Parallel()
	keys, tier, dir := newKeyring(t, "app append,read"), shared(t), t.TempDir()
	a := startWriter(t, tier, filepath.Join(dir, "a"), "--shards", "0-1", "--token-file", keys.file)
	startWriter(t, tier, filepath.Join(dir, "b"), "--shards", "2-3", "--token-file", keys.file)
	stream := streamOf(4, 3)
	for target, body := range map[string]string{
		"/v1/streams/" + stream + "/rows": `{}`,
		"/v1/rows?key_field=k":            `{"k":"` + stream + `"}`,
		"/v1/logs": `{"resourceLogs":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"` + stream + `"}}]},` +
			`"scopeLogs":[{"logRecords":[{"timeUnixNano":"1"}]}]}]}`,
	} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, a.url+target, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		req.SetBasicAuth("shipper", keys.tokens["app"])
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		if err := resp.Body.Close(); err != nil || resp.StatusCode != http.StatusOK {
			t.Errorf("%s: %s, %v", target, resp.Status, err)
		}
	}
	r := cli(t, "", "cat", "--prefix=", "--ndjson", "--owner", "--server", a.url, "--token-from", keys.from("app"))
	if r.want(t, exitOK); strings.Count(r.out, "\n") != 3 {
		t.Errorf("want three rows:\n%s", r.out)
	}
}

func TestCORSInBrowser(t *testing.T) {
	t.Parallel()
	tab := browsertest.Start(t)
	page := func() string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, "page of "+r.Host) }))
		t.Cleanup(s.Close)
		return s.URL
	}
	named, other, keys := page(), page(), newKeyring(t, "app append,read")
	guarded := startUp(t, t.TempDir(), "--shards", "1", "--cors-origin", named, "--token-file", keys.file).url + "/v1/streams/s/rows"
	open := startUp(t, t.TempDir(), "--shards", "1", "--cors-origin", named).url + "/v1/streams/s/rows"
	bearer := fmt.Sprintf(`headers: {Authorization: "Bearer %s", "Idempotency-Key": "k"}`, keys.tokens["app"])
	basic := fmt.Sprintf(`headers: {Authorization: "Basic " + btoa(":%s")}`, keys.tokens["app"])
	const refused = `.then(() => false, () => true)`

	tab.Open(named)
	tab.See(strings.TrimPrefix(named, "http://"))
	tab.Until(fmt.Sprintf(`(await fetch(%q, {method: "POST", body: "x", %s})).ok`, guarded, bearer))
	tab.Until(fmt.Sprintf(`(await fetch(%q, {%s})).headers.has("Strandline-Term")`, guarded, bearer))
	tab.Until(fmt.Sprintf(`(await fetch(%q, {%s})).status == 403`, guarded, basic))
	tab.Until(fmt.Sprintf(`(await fetch(%q, {method: "POST", body: "named", headers: {"Idempotency-Key": "k"}})).ok`, open))
	tab.Until(fmt.Sprintf(`await new Promise(done => new EventSource(%q).addEventListener("row", e => { e.target.close(); done(e.data) }))`, open+"?follow=true"))
	tab.Until(fmt.Sprintf(`await fetch(%q, {credentials: "include"})`+refused, open))

	tab.Open(other)
	tab.See(strings.TrimPrefix(other, "http://"))
	tab.Until(fmt.Sprintf(`await fetch(%q)`+refused, open))
	tab.Until(fmt.Sprintf(`await fetch(%q, {method: "POST", body: "other", mode: "no-cors"})`, open))
	if got := string(fetchOK(t, http.MethodGet, open+"?format=lines", "", "")); got != "named\n" {
		t.Errorf("the stream has %q", got)
	}
}
