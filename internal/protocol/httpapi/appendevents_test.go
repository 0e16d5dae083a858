package httpapi

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/protocol/rowformat"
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
	var many strings.Builder
	for i := range maxAppends {
		fmt.Fprintf(&many, `{"k":%d}`+"\n", i)
	}
	for _, c := range []struct{ query, rest, code, names string }{
		{"key_field=k", `{}`, "invalid-request", "line 2"},
		{"key_field=k", `{"k":null}`, "invalid-request", "line 2"},
		{"key_field=k", `{"k":"\ud800"}`, "invalid-request", "line 2"},
		{"key_field=k", `{"k":"~audit/0"}`, "invalid-name", "line 2"},
		{"key_field=k", `{"k":""}`, "invalid-name", "line 2"},
		{"key_field=k", many.String(), "too-large", "line 1001"},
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
		held := NewBodies().newRoom("")
		defer held.release()
		parsed, _ := groupEvents(&rowformat.Decoder{Format: rowformat.JSON, KeyField: "k"}, body, held)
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
}
