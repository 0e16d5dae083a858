package cli

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

// sendLogs sends records whose bodies are "SERVICE-N;", from 1 on. Every so many are errors about a timeout.
func sendLogs(t *testing.T, server, service string, count, errorEvery int) {
	t.Helper()
	records := make([]string, count)
	for i := range records {
		level, text := 9, "ok"
		if (i+1)%errorEvery == 0 {
			level, text = 17, "TimeOut"
		}
		records[i] = fmt.Sprintf(`{"severityNumber":%d,"body":{"stringValue":"%s-%d; %s"}}`, level, service, i+1, text)
	}
	const request = `{"resourceLogs":[{"resource":{"attributes":[{"key":"service.name","value":{"stringValue":%q}}]},"scopeLogs":[{"logRecords":[%s]}]}]}`
	fetchOK(t, http.MethodPost, server+"/v1/logs", "", fmt.Sprintf(request, service, strings.Join(records, ",")))
}

// bodiesIn lists the bodies of sendLogs in some output.
func bodiesIn(out string) string {
	return strings.Join(regexp.MustCompile(`[a-z]+-\d+;`).FindAllString(out, -1), "")
}

func TestFiltersOnEveryRoute(t *testing.T) {
	t.Parallel()
	tier := with(shared(t), "--kafka", "127.0.0.1:0")
	a, b := startWriter(t, tier, t.TempDir(), "--shards", "0-1"), startWriter(t, tier, t.TempDir(), "--shards", "2-3")
	sendLogs(t, a.url, "web", 1500, 400)
	fetchOK(t, http.MethodPost, a.url+"/v1/flush", "", "")
	sendLogs(t, a.url, "web", 20, 10) // these are not uploaded at first
	cli(t, "text-1; timeout\ntext-2; \x00\n", "append", "text", "--format", "lines", "--server", a.url).want(t, exitOK)
	cli(t, "", "topics", "create", "orders", "--server", a.url).want(t, exitOK)
	const keyed = `{"key":"Alice","payload":"order-1;"}` + "\n" + `{"key":"bob","payload":"order-2;"}`
	cli(t, keyed, "append", "topics/orders/0", "--format", "envelope", "--server", a.url).want(t, exitOK)
	const people = `{"t":"a","u":42,"n":"json-1;"}` + "\n" + `{"t":"a","u":7,"n":"json-2;"}` + "\n" + `{"t":"b","u":"42","n":"json-3;"}`
	cli(t, people, "append", "json", "--server", a.url).want(t, exitOK)

	const failures = "web-400;web-800;web-1200;web-10;web-20;"
	for _, route := range [][]string{{"--server", a.url}, {"--server", b.url}, tier[:len(tier)-2]} {
		for args, want := range map[string]string{
			"cat web --format logs --since 1h --severity error":          failures,
			"cat web --contains timeout --format otlp-json":              failures,
			"cat web --contains timeout --limit 4 --format raw":          "web-400;web-800;web-1200;web-10;",
			"cat web --contains web-8 --severity WARN":                   "web-800;",
			"cat web --severity fatal":                                   "",
			"tail web -n 4 --severity error":                             "web-800;web-1200;web-10;web-20;",
			"tail web -n 9 --contains timeout":                           failures,
			"tail web --contains absent":                                 "",
			"tail -f web -n 4 --limit 3 --contains timeout":              "web-800;web-1200;web-10;",
			"cat -f web --limit 5 --severity error":                      failures,
			"cat --prefix w --contains timeout":                          failures,
			"cat --prefix w --severity error --limit 2":                  "web-400;web-800;",
			"tail --prefix w -n 3 --severity error":                      "web-1200;web-10;web-20;",
			"tail -f --prefix w -n 4 --limit 2 --contains timeout":       "web-800;web-1200;",
			"cat json --where u=42":                                      "json-1;json-3;",
			"cat json --where u=42 --where u=7 --contains n-2":           "json-2;",
			"cat --prefix j --where u=42 --where t=a --all":              "json-1;",
			"tail -f json -n 2 --limit 2 --where u=7 --where t=b --any":  "json-2;json-3;",
			"tail -f --prefix j -n 1 --limit 1 --where t=a":              "json-2;",
			"cat topics/orders/0 --contains alice":                       "order-1;",
			"tail -f --prefix topics/ -n 1 --limit 1 --contains ALICE":   "order-1;",
			"cat -f topics/orders/0 --limit 1 --contains bob":            "order-2;",
			"tail -f --prefix text --limit 2 --format logs --contains -": "text-1;text-2;",
		} {
			r := cli(t, "", with(strings.Fields(args), route...)...)
			if got := bodiesIn(r.out); r.code != exitOK || got != want || r.err != "" {
				t.Errorf("%s %v: exit %d, rows %q, want %q; %s", args, route, r.code, got, want, r.err)
			}
		}
		for _, args := range []string{"cat text", "tail text", "cat --prefix text", "tail --prefix text"} {
			r := cli(t, "", slices.Concat(strings.Fields(args), route, []string{"--severity", "info"})...)
			if r.code != exitOK || r.out != "" || strings.Count(r.err, "--severity") != 1 {
				t.Errorf("%s %v: exit %d, %q; %s", args, route, r.code, r.out, r.err)
			}
			r = cli(t, "", slices.Concat(strings.Fields(args), route, []string{"--where", "u=42"})...)
			if r.code != exitOK || r.out != "" || strings.Count(r.err, "--where") != 1 {
				t.Errorf("%s %v: exit %d, %q; %s", args, route, r.code, r.out, r.err)
			}
		}
		cli(t, "", with(route, "cat", "--prefix", "", "--format", "logs")...).want(t, exitOK, "text\ttext-2; \\x00\n", "web\t20", "Z ERROR web web-400; TimeOut\n")
		cli(t, "", with(route, "cat", "web", "--severity", "loud")...).want(t, exitUsage, "--severity")
		cli(t, "", with(route, "cat", "web", "--contains", "")...).want(t, exitUsage, "--contains")
		cli(t, "", with(route, "cat", "json", "--where", "u!=7")...).want(t, exitUsage, "--where")
		cli(t, "", with(route, "cat", "json", "--where", "u=7", "--where", "t=a")...).want(t, exitUsage, "--all", "--any")
	}

	for target, want := range map[string]string{
		"/v1/streams/web/rows?severity=error&format=logs":                       failures,
		"/v1/streams/web/rows?contains=timeout&format=lines&tail=1":             "web-20;",
		"/v1/streams/web/rows?contains=timeout&format=logs&follow=true&limit=5": failures,
		"/v1/streams/web/rows?format=logs&follow=true&limit=1":                  "web-1;",
		"/v1/rows?prefix=w&severity=17&format=logs&follow=true&limit=5":         failures,
		"/v1/streams/json/rows?where=u=42&where=t=b&all=true&paged=true":        "json-3;",
		"/v1/rows?prefix=te&contains=timeout":                                   "text-1;",
	} {
		if got := bodiesIn(string(fetchOK(t, http.MethodGet, b.url+target, "", ""))); got != want {
			t.Errorf("%s: rows %q, want %q", target, got, want)
		}
	}
	page := readDecoded(t, a.url+"/v1/streams/web/rows?severity=error&paged=true&limit=1", "")
	if !strings.Contains(page, `ERROR web web-400; TimeOut","records":1,"severity":17,`) || !strings.Contains(page, `"rows":400,"more":true`) {
		t.Errorf("a page of decoded rows: %s", page)
	}
}

// firstLineWith returns the first line of a response that has a text.
func firstLineWith(t *testing.T, address, accept, text string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	stopOnError(t, err)
	req.Header.Set("Accept", accept)
	req.Header.Set("Strandline-End-Marker", "true")
	resp, err := http.DefaultClient.Do(req)
	stopOnError(t, err)
	defer func() { _ = resp.Body.Close() }()
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		if strings.Contains(lines.Text(), text) {
			return lines.Text()
		}
	}
	t.Fatalf("%s: no line has %q", address, text)
	return ""
}

func TestFilterWithoutMatchesAdvances(t *testing.T) {
	t.Parallel()
	up := startUp(t, t.TempDir(), "--shards", "1")
	cli(t, "a\nb\nc\n", "append", "s", "--ack", "shared", "--server", up.url).want(t, exitOK)
	const follow, ndjson = "/v1/streams/s/rows?follow=true&contains=x", "application/x-ndjson"
	if got := firstLineWith(t, up.url+follow, ndjson, "{"); got != `{"position":"e1.t1.3"}` {
		t.Errorf("NDJSON: %s", got)
	}
	if got := firstLineWith(t, up.url+follow, "text/event-stream", "id:"); got != "id: e1.t1.3" {
		t.Errorf("events: %s", got)
	}
	firstLineWith(t, up.url+follow+"a&severity=info", ndjson, "position")
	firstLineWith(t, up.url+"/v1/streams/s/rows?follow=true&severity=info", ndjson, `"no_severity":true`)
	firstLineWith(t, up.url+"/v1/streams/s/rows?follow=true&where=u=1", ndjson, `"uncertain":true`)
	firstLineWith(t, up.url+"/v1/rows?prefix=s&follow=true&severity=info", ndjson, `"no_severity":true`)

	cli(t, "d\nx\n", "append", "s", "--ack", "shared", "--server", up.url).want(t, exitOK)
	cli(t, "", "trim", "s", "4", "--server", up.url).want(t, exitOK)
	resume := func(after string) result {
		return cli(t, "", "cat", "s", "-f", "--limit", "1", "--contains", "x", "--after", after, "--server", up.url)
	}
	resume("e1.t1.3").want(t, exitOK, "x\n")
	resume("e1.t1.1").want(t, exitFailed, "trimmed") // although no deleted row would have matched
}

func TestFilteredFollowResumesAfterOmittedRows(t *testing.T) {
	t.Parallel()
	var resumedAfter atomic.Value
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if after := r.URL.Query().Get("after"); after != "" {
			resumedAfter.Store(after)
			_, _ = io.WriteString(w, `{"stream":"s","epoch":1,"seq":9,"ts":"2026-01-02T00:00:00Z","payload":"x"}`+"\n")
			return
		}
		_, _ = io.WriteString(w, `{"position":"e1.t1.7"}`+"\n")
	}))
	defer server.Close()
	cli(t, "", "cat", "s", "-f", "--limit", "1", "--contains", "x", "--server", server.URL).want(t, exitOK, "x\n")
	if got := resumedAfter.Load(); got != "e1.t1.7" {
		t.Errorf("resumed after %v", got)
	}
}

// A server of 0.6.0 knows contains, but would answer with one page.
func TestOldServerRefusesFilters(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has("paged") {
			return
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusBadRequest)
		_, _ = io.WriteString(w, `{"status":400,"code":"invalid-request","detail":"no such parameter \"paged\""}`)
	}))
	defer server.Close()
	cli(t, "", "cat", "s", "--contains", "x", "--server", server.URL).want(t, exitUsage, "upgrade")
}
