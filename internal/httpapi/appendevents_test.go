package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/segment"
)

func TestKeyFieldRoutesEvents(t *testing.T) {
	t.Parallel()
	const a1, b1, a2 = `{"m":{"app":"a"},"payload":"x","at":1600000000}`, `{"m":{"app":7},"at":1600000000}`, `{"m.app":"a","at":1600000001}`
	for kind, body := range map[string]string{
		ndjsonType:   a1 + "\n\n" + b1 + "\n" + a2,
		"text/plain": a1 + "\n" + b1 + "\n" + a2 + "\n",
		jsonType:     "[" + a1 + ",\n" + b1 + "," + a2 + "]",
	} {
		s := newSite(t, 2)
		h := http.HandlerFunc(s.serveWriter)
		if w, _ := do(t, h, "POST", "/v1/rows?key_field=m.app&time_field=at&ack=shared", kind, strings.NewReader(body)); w.Code != 200 {
			t.Fatalf("%s: %d %s", kind, w.Code, w.Body)
		}
		for stream, want := range map[string]string{"a": a1 + "\n" + a2 + "\n", "7": b1 + "\n"} {
			if w, _ := do(t, s.plain.handler(), "GET", "/v1/streams/"+stream+"/rows?format=lines&until=2021-01-01", "", nil); w.Body.String() != want {
				t.Errorf("%s: the bucket has %q of %s, want %q", kind, w.Body, stream, want)
			}
		}
	}
}

func TestKeyFieldRefusalsStoreNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t, 2)
	for _, c := range []struct{ query, rest, code, names string }{
		{"key_field=k&strict=true", `{}`, "invalid-request", "line 2"},
		{"key_field=k&strict=true", `{"k":null}`, "invalid-request", "line 2"},
		{"key_field=k&strict=true", `{"k":"\ud800"}`, "invalid-request", "line 2"},
		{"key_field=k&strict=true", `{"k":"~audit/0"}`, "invalid-name", "line 2"},
		{"key_field=k&strict=true", `{"k":""}`, "invalid-name", "line 2"},
		{"key_field=k&strict=true&time_field=at", "", "invalid-request", "line 1"},
		{"key_field=k&format=json", `[{"k":1}][{"k":1},{"k":2},3]`, "invalid-request", "line 2, element 3"},
		{"key_field=k&format=json", `[{"k":1} {"k":2}]`, "invalid-request", "line 2, element 2"},
		{"key_field=k&strict=maybe", "", "invalid-request", "strict"},
		{"key_field=k&strict=true&default_stream=d", "", "invalid-request", "default_stream"},
		{"key_field=k&default_stream=", "", "invalid-request", "default_stream"},
		{"default_stream=d", "", "invalid-request", "key_field"},
		{"key_field=", "", "invalid-request", "key_field"},
		{"key_field=k" + strings.Repeat(".k", 16), "", "invalid-request", "key_field"},
		{"key_field=k&format=raw", "", "invalid-request", "format"},
		{"time_field=k", "", "invalid-request", "key_field"},
	} {
		_, p := do(t, http.HandlerFunc(s.serveWriter), "POST", "/v1/rows?"+c.query, ndjsonType, strings.NewReader(`{"k":"ok"}`+"\n"+c.rest))
		if p.Code != c.code || !strings.Contains(p.Detail, c.names) || s.storedRows() != 0 {
			t.Errorf("%s %.30s: %+v, and %d rows", c.query, c.rest, p, s.storedRows())
		}
	}
}

func TestKeyFieldIsForwardedAndSafeToRetry(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	here, _ := nameOnShard("e", 0)
	there, _ := nameOnShard("e", 1)
	body := fmt.Sprintf(`{"k":%q}`+"\n"+`{"k":%q}`+"\n", here, there)
	b.dropResponse.Store(true)
	a.expect("POST /v1/rows?key_field=k", body, 200, there, idempotencyHeader, "once")
	b.expect("POST /v1/rows?key_field=k", body, 200, `"repeated":true`, idempotencyHeader, "once")
	a.expect("POST /v1/rows?key_field=k", body+fmt.Sprintf(`{"k":%q}`, there), 409, fmt.Sprintf(`"stream":%q`, there), idempotencyHeader, "once")
	if got, err := readPrefix(t, a.served, url.Values{"prefix": {"e"}}); err != nil || len(got[here]) != 1 || len(got[there]) != 1 {
		t.Errorf("stored %v: %v", got, err)
	}
}

func FuzzGroupEvents(f *testing.F) {
	f.Add([]byte(`[{"k":"a"},{"k":1},{"k":"a"}]`))
	f.Add([]byte(`{"k":"~"}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		held := NewBodies().newRoom(nil, "")
		defer held.release()
		parsed, _ := groupEvents(&rowformat.Decoder{Format: rowformat.JSON, KeyField: "k", TimeField: "t", DefaultKey: "d"}, body, held)
		seen := map[string]bool{}
		for _, a := range parsed.appends {
			if seen[a.Stream] || segment.CheckStream(a.Stream) != nil || len(a.Rows) == 0 {
				t.Fatalf("invalid append to %q", a.Stream)
			}
			seen[a.Stream] = true
		}
	})
}

func TestKeyFieldChecksEveryNameFirst(t *testing.T) {
	x := newTeams(t)
	here, _ := x.stream("a/", 0)
	there, _ := x.stream("a/", 1)
	allowed := fmt.Sprintf(`{"k":%q}`+"\n"+`{"k":%q}`+"\n", here, there)
	x.want(403, "a", "POST /v1/rows?key_field=k", allowed+`{"k":"b/1"}`)
	if forwarded := x.far.forwarded.Load(); forwarded != 0 || len(x.live("root", "", 100)) != 0 {
		t.Errorf("rows were stored, or %d requests forwarded", forwarded)
	}
	x.want(200, "a", "POST /v1/rows?key_field=k", allowed)
	if got := x.want(200, "a", "POST /v1/rows?key_field=k", "{}"); !strings.Contains(got, `"stream":"a/unrouted"`) {
		t.Errorf("an event without the field: %s", got)
	}
}

func TestKeyFieldStoresEventsWithUnusableFields(t *testing.T) {
	t.Parallel()
	events := []string{
		`{"k":"a","at":1600000000}`, `{"at":1600000000}`, `{"k":null}`, `{"k":"~audit/0","at":{}}`, `{"k":"","at":"soon"}`, `{"k":["a"]}`,
		`{"k":"` + strings.Repeat("x", segment.MaxStreamName+1) + `"}`, `{"k":"a","at":"0001-01-01T00:00:00Z"}`,
	}
	for query, fallback := range map[string]string{"": rowformat.DefaultStream, "&default_stream=rest": "rest"} {
		s := newSite(t, 2)
		h := http.HandlerFunc(s.serveWriter)
		w, _ := do(t, h, "POST", "/v1/rows?key_field=k&time_field=at"+query, jsonType, strings.NewReader("["+strings.Join(events, ",")+"]"))
		var got eventReport
		s.must(json.Unmarshal(w.Body.Bytes(), &got))
		if w.Code != 200 || got.Unrouted != 6 || got.Untimed != 6 || !strings.Contains(got.Warning, "element 2") || !strings.Contains(got.Warning, "element 3") {
			t.Fatalf("%d %s", w.Code, w.Body)
		}
		for read, want := range map[string][]string{"a/rows?until=2021-01-01": events[:1], "a/rows?since=1h": events[7:], fallback + "/rows?limit=9": events[1:7]} {
			if w, _ := do(t, h, "GET", "/v1/streams/"+read+"&format=lines", "", nil); w.Body.String() != strings.Join(want, "\n")+"\n" {
				t.Errorf("%s: %q, want %q", read, w.Body, want)
			}
		}
	}
}

func TestKeyFieldSplitsWideBatchesAndIsSafeToRetry(t *testing.T) {
	effort.Large(t)
	t.Parallel()
	const streams = 2*maxAppends + 1
	a, b := newPeerPair(t)
	var body strings.Builder
	for i := range 2 * streams {
		fmt.Fprintf(&body, `{"k":"e%d"}`+"\n", i%streams)
	}
	last := fmt.Sprintf(`"stream":"e%d"`, streams-1)
	b.dropResponse.Store(true)
	for _, through := range []*peer{a, b} { // no event has its time, and the retry arrives later
		through.expect("POST /v1/rows?key_field=k&time_field=at", body.String(), 200, last, idempotencyHeader, strings.Repeat("k", maxKeyBytes))
	}
	got, err := readPrefix(t, a.served, url.Values{"prefix": {"e"}})
	if err != nil || len(got) != streams {
		t.Fatalf("%d streams: %v", len(got), err)
	}
	for stream, rows := range got {
		if len(rows) != 2 {
			t.Fatalf("%s has %d rows, want 2", stream, len(rows))
		}
	}
}

func TestRequestFailsIfEveryAppendDoes(t *testing.T) {
	t.Parallel()
	a, _ := newPeerPair(t)
	here, _ := nameOnShard("e", 0)
	there, _ := nameOnShard("e", 1)
	first := func(stream string) string {
		return fmt.Sprintf(`{"stream":%q,"rows":1,"if_last":"none"}`+"\nx\n", stream)
	}
	a.expect("POST /v1/rows", first(there), http.StatusOK, there)
	a.expect("POST /v1/rows", first(here)+first(there), http.StatusMultiStatus, "condition-failed")
	w, p := do(t, a, "POST", "/v1/rows", "", strings.NewReader(first(here)+first(there)))
	if w.Code != http.StatusPreconditionFailed || p.Stream != here || len(p.Results) != 2 || p.Results[1].Error.Current == "" {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	a.expect("POST /v1/rows", first(here)+first(there), http.StatusMultiStatus, "condition-failed", endMarkerHeader, "true") // as the Go client
}
