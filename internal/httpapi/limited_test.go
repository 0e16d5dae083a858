package httpapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/base/filewatch"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/kafka/topics"
	"github.com/strandline/strandline/internal/server/access"
	"github.com/strandline/strandline/segment"
)

// teams is two writers with tokens. Requests go to near, which owns shard 0.
type teams struct {
	t         *testing.T
	near, far *peer
}

func secretOf(name string) string { return strings.Repeat("x", 22) + name }

func newTeams(t *testing.T) *teams {
	t.Parallel()
	x := &teams{t: t}
	x.near, x.far = newPeerPair(t)
	const all = "append,read,admin"
	own := access.Prefixes{"a/", "c/"}
	var lines []string
	for name, e := range map[string]struct {
		scopes string
		limits access.Limits
	}{
		"root": {scopes: all}, "viewer": {scopes: "view"}, "only-admin": {scopes: "admin"},
		"a": {all, access.Limits{Streams: own}}, "a-rotated": {all, access.Limits{Streams: own}},
		"a-app": {all, access.Limits{Streams: own, Cursors: access.Prefixes{"app-"}}},
		"b":     {all, access.Limits{Streams: access.Prefixes{"b/"}}},
	} {
		entry, err := access.NewEntry(name, e.scopes, secretOf(name))
		x.near.site.must(err)
		entry.Limits = e.limits
		lines = append(lines, entry.Line())
	}
	x.near.useTokens(t, lines)
	x.far.useTokens(t, lines)
	return x
}

func (p *peer) useTokens(t *testing.T, lines []string) {
	file := filepath.Join(t.TempDir(), "tokens")
	p.site.must(os.WriteFile(file, []byte(strings.Join(lines, "\n")), 0o600))
	tokens, err := access.Open(file, slog.New(slog.DiscardHandler), filewatch.Start)
	p.site.must(err)
	t.Cleanup(func() { p.site.must(tokens.Close()) })
	p.tokens, p.served = tokens, nil
	p.serve()
}

// send makes "METHOD PATH" at the near writer, with a named token.
func (x *teams) send(token, request, body string, header ...string) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(request, " ")
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(x.t.Context(), method, path, strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer "+secretOf(token))
	r.Header.Set(requestHeader, "same")
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	x.near.ServeHTTP(w, r)
	return w
}

func (x *teams) want(status int, token, request, body string, header ...string) string {
	x.t.Helper()
	w := x.send(token, request, body, header...)
	if w.Code != status {
		x.t.Fatalf("%s as %s: %d %s, want %d", request, token, w.Code, w.Body, status)
	}
	return w.Body.String()
}

// stream returns a name with a prefix on a shard, and its path.
func (*teams) stream(prefix string, shard segment.Shard) (name, path string) {
	for name = prefix + fmt.Sprint(shard); segment.ShardOf(name, 2) != shard; {
		name += "x"
	}
	return name, "/v1/streams/" + url.PathEscape(name)
}

// fill appends a row to a stream of each prefix on each shard, and returns their names in order.
func (x *teams) fill(ack string, prefixes ...string) (names []string) {
	for _, prefix := range prefixes {
		for shard := range segment.Shard(2) {
			name, path := x.stream(prefix, shard)
			x.want(200, "root", "POST "+path+"/rows?ack="+ack, "row")
			names = append(names, name)
		}
	}
	return names
}

// live lists the streams that are not deleted, a page at a time.
func (x *teams) live(token, prefix string, limit int) (names []string) {
	for after := ""; ; {
		d := json.NewDecoder(strings.NewReader(x.want(200, token, fmt.Sprintf("GET /v1/streams?limit=%d&prefix=%s&after=%s", limit, prefix, after), "")))
		n := 0
		for ; d.More(); n++ {
			var st StreamOut
			x.near.site.must(d.Decode(&st))
			if after = st.Stream; !st.Deleted {
				names = append(names, st.Stream)
			}
		}
		if n < limit {
			return names
		}
	}
}

func TestEveryRouteDeclaresItsKindAndScope(t *testing.T) {
	t.Parallel()
	d, err := describe()
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range serverOf(setup{}).table() {
		if r.Scope == ScopeOpen {
			continue
		}
		if r.kind == "" {
			t.Errorf("%s declares no kind: wrap it in named, filtered or global", r)
		}
		if r.kind == broker.TakesPrefix && strings.Contains(r.Pattern, "{") {
			t.Errorf("%s has a name in its path, so it cannot be filtered", r)
		}
		op, scope := d.doc.Paths.Value(r.Pattern).GetOperation(r.Method), access.LeastScope(r.Method, r.Scope)
		if op.Extensions["x-scope"] != scope || op.Extensions["x-kind"] != string(r.kind) {
			t.Errorf("%s needs x-scope: %s and x-kind: %s in the OpenAPI document, which has %v", r, scope, r.kind, op.Extensions)
		}
	}
}

func TestRoutesRefuseByKind(t *testing.T) {
	x := newTeams(t)
	x.fill("shared", "b/")
	existing, _ := x.stream("b/", 1)
	missing, _ := x.stream("z/", 0)
	forwarded := x.far.forwarded.Load()
	for _, r := range x.near.served.table() {
		of := func(stream string) string {
			return strings.NewReplacer("{stream}", url.PathEscape(stream), "{shard}", "1", "{name}", "c").Replace(r.String())
		}
		if r.off || r.Scope == ScopeOpen {
			continue
		}
		if r.Method != http.MethodGet || r.Scope == ScopeAdmin {
			x.want(403, "viewer", of(existing), "")
		}
		if r.kind != broker.SpansStreams && !strings.Contains(r.Pattern, "{stream}") {
			continue
		}
		one, other := x.send("a", of(existing), ""), x.send("a", of(missing), "")
		if one.Code != 403 || other.Code != 403 || !bytes.Equal(one.Body.Bytes(), other.Body.Bytes()) || fmt.Sprint(one.Header()) != fmt.Sprint(other.Header()) {
			t.Errorf("%s: %d %v %s, and for a missing stream %d %v %s", r, one.Code, one.Header(), one.Body, other.Code, other.Header(), other.Body)
		}
		if strings.Contains(r.Pattern, "/cursors/") {
			x.want(403, "a-app", of("a/own"), "")
		}
	}
	if n := x.far.forwarded.Load() - forwarded; n != 0 {
		t.Errorf("%d refused requests were forwarded", n)
	}
	for _, r := range x.near.served.table() {
		request := strings.NewReplacer("{stream}", url.PathEscape(existing), "{shard}", "1", "{name}", "c").Replace(r.String())
		if !r.off && r.Method == http.MethodGet && r.Scope != ScopeAdmin {
			if w := x.send("viewer", request, ""); w.Code == 401 || w.Code == 403 {
				t.Errorf("%s with view: %d %s", r, w.Code, w.Body)
			}
		}
	}
	if events := x.events(); len(events) != 0 {
		t.Errorf("something was changed: %q", events)
	}
}

func TestSelectionOutsideTheTokenIsRefused(t *testing.T) {
	x := newTeams(t)
	x.fill("shared", "b/")
	x.near.site.must(x.near.served.Stack.Topics.Enable(t.Context(), topics.Options{Advertise: "broker.invalid:9092", Prefix: "t/"}))
	for _, path := range []string{
		"rows?prefix=b/", "rows?prefix=z/", "rows?prefix=b/&tail=1", "rows?prefix=b/&contains=row",
		"rows?prefix=b/&shard=0&from=1.1", "rows?prefix=b/&shard=0&from=1.1&wait=1ms", "streams?prefix=b/", "usage?prefix=b/",
		"deletes?prefix=b/", "deletes?stream=b/0", "groups?topic=orders", "groups?group=other", "lag?topic=orders", "lag?group=other",
	} {
		if w := x.send("a-app", "GET /v1/"+path, ""); w.Code != 403 {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
}

func TestFilteredReadIsPagedOnlyOnRequest(t *testing.T) {
	x := newTeams(t)
	const rows = 2 * searchBytes / 1000
	_, path := x.stream("a/", 1)
	x.want(200, "a", "POST "+path+"/rows", strings.Repeat("timeout"+strings.Repeat("x", 1000)+"\n", rows), "Content-Type", "text/plain")
	for query, complete := range map[string]bool{"": true, "&paged=false": true, "&paged=true": false} {
		body := x.want(200, "a", "GET "+path+"/rows?contains=timeout"+query, "")
		if got := strings.Count(body, "timeout"); (got == rows) != complete || strings.Contains(body, `"more":true`) == complete {
			t.Errorf("%q returned %d of %d rows", query, got, rows)
		}
	}
}

func TestListsAreFilteredBeforePaging(t *testing.T) {
	x := newTeams(t)
	published := x.fill("shared", "0/", "a/p", "b/", "c/p", "d/")
	x.fill("local", "0/u", "a/u", "b/u", "c/u")
	own := slices.DeleteFunc(x.live("root", "", 100), func(name string) bool { return name[0] != 'a' && name[0] != 'c' })
	for _, limit := range []int{1, 3, 100} {
		for prefix, want := range map[string][]string{"": own, "c": own[4:], "a/u": own[2:4]} {
			if got := x.live("a", prefix, limit); len(own) != 8 || !slices.Equal(got, want) {
				t.Errorf("prefix %q, pages of %d: %q, want %q", prefix, limit, got, want)
			}
		}
	}

	if got := x.want(200, "a", "GET /v1/streams?live=true", ""); strings.Count(got, `"stream":"a/`)+strings.Count(got, `"stream":"c/`) != len(own) || strings.Count(got, "\n") != len(own) {
		t.Errorf("live streams: %s", got)
	}

	var cursors []string
	for _, stream := range published {
		for _, name := range []string{"another", "app-1", "zeta"} {
			x.want(200, "root", "POST /v1/streams/"+url.PathEscape(stream)+"/cursors/"+name+"/pull", "")
		}
		if slices.Contains(own, stream) {
			cursors = append(cursors, stream+" app-1")
		}
	}
	after := ""
	for i, want := range cursors {
		var page cursorPage
		x.near.site.must(json.Unmarshal([]byte(x.want(200, "a-app", "GET /v1/cursors?limit=1&after="+after, "")), &page))
		if after = page.Next; len(page.Cursors) != 1 || page.Cursors[0].Stream+" "+page.Cursors[0].Name != want {
			t.Fatalf("page %d: %+v, want %s", i, page, want)
		}
		if own := fmt.Sprintf("%x/app-1", page.Cursors[0].Stream); i < len(cursors)-1 && after != own || i == len(cursors)-1 && after != "" {
			t.Errorf("page %d continues after %q", i, after)
		}
	}
	x.want(403, "a-app", "GET /v1/cursors?stream=b/0", "")
	if got := x.want(200, "a-app", "GET /v1/streams?cursors=true", ""); strings.Count(got, "app-1") != len(cursors) || strings.Contains(got, "zeta") {
		t.Errorf("the cursors of listed streams: %s", got)
	}
}

func TestPrefixChangesStayWithinTheToken(t *testing.T) {
	x := newTeams(t)
	x.fill("shared", "a/p", "ab", "b/")
	x.fill("local", "a/u", "ac")
	for _, prefix := range []string{"", "a", "ab", "b/"} {
		x.want(200, "root", "PUT /v1/retention?age=1y&prefix="+prefix, "")
		x.want(403, "a", "DELETE /v1/retention/protected?prefix="+prefix, "")
		for _, request := range []string{"PUT /v1/retention?age=1s&", "PUT /v1/retention?age=1s&dry_run=true&", "DELETE /v1/retention?"} {
			x.want(403, "a", request+"prefix="+prefix, "")
		}
	}
	x.want(200, "a", "PUT /v1/retention?age=2y&prefix=a/p", "")
	if got := x.want(200, "a", "GET /v1/retention", ""); got != `[{"prefix":"","age":"1y"},{"prefix":"a","age":"1y"},{"prefix":"a/p","age":"2y"}]`+"\n" {
		t.Errorf("rules: %s", got)
	}

	x.want(403, "a", "DELETE /v1/streams?prefix=b", "")
	for _, query := range []string{"&dry_run=true", ""} {
		var got prefixDeleted
		x.near.site.must(json.Unmarshal([]byte(x.want(200, "a", "DELETE /v1/streams?prefix=a"+query, "")), &got))
		if got.Streams != 4 || slices.ContainsFunc(got.Sample, func(name string) bool { return !strings.HasPrefix(name, "a/") }) {
			t.Errorf("delete%s: %+v", query, got)
		}
	}
	if left := x.live("root", "", 100); len(left) != 6 || len(x.live("a", "", 100)) != 0 {
		t.Errorf("left: %q", left)
	}
}

func TestAppendManyChecksEachStream(t *testing.T) {
	x := newTeams(t)
	var body strings.Builder
	for _, prefix := range []string{"b/", "a/"} {
		for shard := range segment.Shard(2) {
			name, _ := x.stream(prefix, shard)
			fmt.Fprintf(&body, "{\"stream\":%q,\"rows\":1}\nrow\n", name)
		}
	}
	var got appendResults
	x.near.site.must(json.Unmarshal([]byte(x.want(207, "a", "POST /v1/rows", body.String())), &got))
	for i, res := range got.Results {
		if forbidden := res.Error != nil && res.Error.Code == "forbidden"; forbidden != (i < 2) || forbidden == (res.Appended != nil) {
			t.Errorf("append %d: %+v", i, res)
		}
	}
	if all := x.live("root", "", 100); len(all) != 2 || !slices.Equal(all, x.live("a", "", 100)) {
		t.Errorf("stored: %q", all)
	}
}

func TestTeamsHaveTheirOwnProducers(t *testing.T) {
	x := newTeams(t)
	for shard := range segment.Shard(2) {
		name, a := x.stream("a/", shard)
		_, b := x.stream("b/", shard)
		as := func(path string, sequence int) string {
			return fmt.Sprintf("POST %s/rows?producer=app&sequence=%d", path, sequence)
		}
		x.want(200, "a", as(a, 5), "one")
		x.want(200, "b", as(b, 5), "other rows")
		x.want(200, "b", as(b, 6), "more")
		x.want(200, "root", as(b, 1), "unlimited")
		many := fmt.Sprintf(`{"stream":%q,"rows":1,"producer":"app","sequence":5}`+"\none\n", name)
		for request, body := range map[string]string{as(a, 5): "one", "POST /v1/rows": many} {
			if got := x.want(200, "a-rotated", request, body); !strings.Contains(got, `"repeated":true`) {
				t.Errorf("%s with the next token: %s", request, got)
			}
		}
		if got := x.want(409, "a", as(a, 9), "gap"); !strings.Contains(got, `"expect":6`) || !strings.Contains(got, `\"app/resumed-9\"`) {
			t.Errorf("a gap: %s", got)
		}
		x.want(200, "a", "POST "+a+"/rows", "keyed", idempotencyHeader, "k")
		if got := x.want(200, "a-rotated", "POST "+a+"/rows", "keyed", idempotencyHeader, "k"); !strings.Contains(got, `"repeated":true`) {
			t.Errorf("a key with the next token: %s", got)
		}
	}
}

// events returns the changes that callers made, oldest first.
func (x *teams) events() (out []string) {
	rows, err := x.near.site.cat.AuditRows(x.t.Context(), 0, 100)
	x.near.site.must(err)
	for _, e := range rows {
		if _, name, ok := strings.Cut(e.Detail, " by token "); ok {
			out = append(out, e.Kind+" "+e.Subject+" "+name)
		}
	}
	return out
}

func TestChangesAreRecordedWithTheToken(t *testing.T) {
	x := newTeams(t)
	x.near.site.must(formatlevel.Upgrade(t.Context(), x.near.site.cat)) // for deletion protection
	x.fill("shared", "a/", "c/")
	name, path := x.stream("a/", 1)
	const consumers, chain = " /v1/shards/1/consumers/", " 00000001.00000001"
	var want []string
	for _, step := range []struct{ token, request, body, event string }{
		{"a-app", "POST " + path + "/cursors/app-1/pull", "", "cursor-create " + name},
		{"a-app", "POST " + path + "/cursors/app-1/pull", "", ""},
		{"a", "PUT " + path + "/cursors/app-1?to=end", "", "cursor-reset " + name},
		{"a", "DELETE " + path + "/cursors/app-1", "", "cursor-delete " + name},
		{"root", "PUT" + consumers + "made", "", "consumer-create" + chain},
		{"root", "PUT" + consumers + "made", "", ""},
		{"root", "POST" + consumers + "pulled/pull", "", "consumer-create" + chain},
		{"root", "POST" + consumers + "pulled/pull", "", ""},
		{"root", "DELETE" + consumers + "made", "", "consumer-delete" + chain},
		{"a", "PUT /v1/retention?prefix=a/&age=1d&dry_run=true", "", ""},
		{"a", "PUT /v1/retention?prefix=a/&age=1d", "", "retention-rule a/"},
		{"a", "DELETE /v1/retention?prefix=a/", "", "retention-rule a/"},
		{"a", "PUT /v1/retention/protected?prefix=a/", "", "retention-rule a/"},
		{"a", "DELETE /v1/retention/protected?prefix=a/", "", "retention-rule a/"},
		{"a", "POST " + path + "/trim", `{"before":"2001-01-01"}`, ""},
		{"a", "POST " + path + "/trim", `{"below":2}`, "trim " + name},
		{"a-rotated", "DELETE " + path + "?purge=true", "", "delete " + name},
		{"a", "DELETE /v1/streams?prefix=a", "", "delete-prefix a/"},
		{"a", "DELETE /v1/streams?prefix=c/1", "", "delete-prefix c/1"},
		{"a", "POST /v1/flush", "", ""},
	} {
		if x.want(200, step.token, step.request, step.body); step.event != "" {
			want = append(want, step.event+" "+step.token)
		}
		if got := x.events(); !slices.Equal(got, want) {
			t.Fatalf("after %s: %q, want %q", step.request, got, want)
		}
	}
}

func TestOwnerThatDoesNotKnowTheToken(t *testing.T) {
	x := newTeams(t)
	root, err := access.NewEntry("root", "append,read,admin", secretOf("root"))
	x.near.site.must(err)
	x.far.useTokens(t, []string{root.Line()})
	x.fill("shared", "a/")
	_, path := x.stream("a/", 1)
	for _, request := range []string{"POST " + path + "/rows", "GET " + path + "/rows", "DELETE " + path, "DELETE /v1/streams?prefix=a"} {
		body := ""
		if strings.HasPrefix(request, "POST") {
			body = "row"
		}
		if got := x.want(401, "a", request, body); !strings.Contains(got, x.far.URL) {
			t.Errorf("%s does not name the owner: %s", request, got)
		}
	}
	if left := x.live("root", "", 100); len(left) != 2 {
		t.Errorf("left: %q", left)
	}
}
