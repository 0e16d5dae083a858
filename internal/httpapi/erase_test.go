package httpapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const postErasure = "POST /v1/erasures"

func TestEraseStaysWithinTheTokenAtEveryWriter(t *testing.T) {
	x := newTeams(t)
	x.near.site.must(formatlevel.Upgrade(t.Context(), x.near.site.cat))
	x.fill("local", "a/", "b/")
	x.want(403, "a", postErasure, `{"prefix":"b/","contains":"row"}`)
	x.want(403, "a", postErasure, `{"stream":"b/none","contains":"row"}`)
	x.want(403, "a", postErasure, `{"topic":"none","keys":"k"}`)
	x.want(403, "viewer", postErasure, `{"prefix":"","contains":"row"}`)
	x.want(403, "a", "DELETE /v1/retention?prefix=&dry_run=true", "") // how a command checks its token for all streams

	x.want(409, "a", postErasure, `{"prefix":"","contains":"row","dry_run":true}`)
	x.want(200, "a", postErasure, `{"prefix":"a/","contains":"row","dry_run":true}`)
	var p problem
	x.near.site.must(json.Unmarshal([]byte(x.want(409, "a", postErasure, `{"prefix":"","contains":["ROW"],"reference":"T-1"}`)), &p))
	if p.Code != "unchecked-rows" || p.Result == nil || !strings.Contains(p.Detail, `"a/"`) {
		t.Fatalf("%+v", p)
	}
	got := p.Result
	if got.Rows != 2 || got.Searched != 2 || got.State != "pending" || got.Reference != "T-1" || strings.Join(got.LimitedTo, " ") != "a/ c/" {
		t.Fatalf("%+v", got)
	}
	if events := x.events(); len(events) != 1 || events[0] != "erase "+got.Receipt+" a" {
		t.Errorf("events: %q", events)
	}
	if left := x.want(200, "root", postErasure, `{"prefix":"b/","contains":"row","dry_run":true}`); !strings.Contains(left, `"rows":2`) || strings.Contains(left, "limited_to") {
		t.Errorf("the other team has %s", left)
	}
}

func TestEraseRefusesToMissADeadOwnersRows(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	a.site.must(formatlevel.Upgrade(t.Context(), a.site.cat))
	var names []string
	for shard := range segment.Shard(2) {
		name, path := nameOnShard("s", shard)
		a.expect("POST "+path+"/rows", "x", http.StatusOK, "")
		names = append(names, name)
	}
	b.Close()
	a.closeIdleConnections()
	a.expect(postErasure, `{"prefix":"s","contains":"x"}`, http.StatusConflict, "shard 1")
	a.expect(postErasure, `{"stream":"`+names[0]+`","contains":"x","dry_run":true}`, http.StatusOK, `"rows":1`)
}

func TestEraseErrorsQuoteNoValue(t *testing.T) {
	x := newTeams(t)
	x.near.site.must(formatlevel.Upgrade(t.Context(), x.near.site.cat))
	for _, fields := range []string{
		`"contains":ann`, `"ann":1`, `"contains":[["ann"]]`, `"contains":["ann",""]`, `"contains":"ann\ud800"`, `"contains":"ann","contains":"b"`,
		`"where":["ann"]`, `"where":{"ann":null}`, `"where":{"ann":[]}`, `"keys_base64":"ann"`, `"positions":"ann"`, `"contains":"a","dry_run":"ann"`,
		`"contains":"ann","prefix":"s"`, `"contains":[]`, `"contains":"ann","reference":"\n"`,
	} {
		if problem := x.want(400, "root", postErasure, `{"stream":"s",`+fields+`}`); strings.Contains(strings.ReplaceAll(problem, "cannot", ""), "ann") {
			t.Errorf("%s: %s", fields, problem)
		}
	}
}

func TestLongErasureKeepsItsConnectionAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := httptest.NewRecorder()
		stop := (&eraseResponse{w: w, contentType: jsonType}).keepAlive()
		time.Sleep(time.Hour + time.Second)
		stop()
		if w.Body.String() != strings.Repeat(" ", 360) {
			t.Errorf("%d bytes in an hour", w.Body.Len())
		}
	})
}

func TestErasureThatFailsLateBreaksOff(t *testing.T) {
	t.Parallel()
	s := &server{Deps: Deps{Broker: broker.Parts{}.New(broker.RoleWriter, broker.Options{}), Logger: discard()}}
	for cause, want := range map[error]error{objstore.ErrUnavailable: sdk.ErrUnavailable, broker.ErrUnchecked: sdk.ErrUnchecked} {
		server, _ := serveBoth(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			response := &eraseResponse{w: w, contentType: jsonType}
			s.finishErasure(response, r, &sdk.Erased{Receipt: "r", Unchecked: 1}, cmp.Or(response.write([]byte{' '}), cause))
		}))
		request := sitetest.Must(http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL, nil))(t)
		plain, err := server.Client().Do(request)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(plain.Body)
		if closeErr := plain.Body.Close(); errors.Join(err, closeErr) == nil {
			t.Errorf("%v: the response ends like a success: %s", cause, body)
		}
		got, err := sitetest.Must(sdk.New(sdk.Config{URL: server.URL}))(t).Erase(t.Context(), sdk.EraseRequest{Stream: "s", Contains: []string{"x"}})
		if hasResult := got.Receipt == "r"; !errors.Is(err, want) || hasResult != errors.Is(want, sdk.ErrUnchecked) {
			t.Errorf("%v: got %+v, %v", cause, got, err)
		}
	}
}

// fillPeople stores eleven rows of different people in one stream.
func (x *teams) fillPeople() {
	x.near.site.must(formatlevel.Upgrade(x.t.Context(), x.near.site.cat))
	var rows strings.Builder
	for i := range 10 {
		fmt.Fprintf(&rows, `{"tenant":"t%d","phone":"555-010%d","mail":"%sann@example.com","country":"Norway"}`+"\n", i%2, i, strings.Repeat("j", i))
	}
	rows.WriteString(`{"tenant":"t0","fax":"none","country":"Norway"}`)
	x.want(200, "root", "POST /v1/streams/people/rows", rows.String(), "Content-Type", "text/plain")
}

func (x *teams) erasureProblem(status int, fields string) (p problem) {
	x.t.Helper()
	x.near.site.must(json.Unmarshal([]byte(x.want(status, "root", postErasure, `{"stream":"people",`+fields+`}`)), &p))
	return p
}

func TestEraseRefusesValuesThatIdentifyNobody(t *testing.T) {
	x := newTeams(t)
	x.fillPeople()
	for fields, want := range map[string]sdk.RefusedValue{
		`"contains":"-"`:                           {List: "contains"},
		`"contains":["phone","555-0103"]`:          {List: "contains"},
		`"contains":["fax","555-0103"]`:            {List: "contains"},
		`"contains":["555-0103","norway"]`:         {List: "contains", Index: 1},
		`"where":{"phone":["555-0103","NULL"]}`:    {List: "where", Path: "phone", Index: 1},
		`"where":{"country":["Sweden","Norway"]}`:  {List: "where", Path: "country", Index: 1},
		`"contains":["a1","555"],"substring":true`: {List: "contains", Index: 1},
	} {
		p := x.erasureProblem(400, fields)
		if p.Value == nil || p.Value.List != want.List || p.Value.Path != want.Path || p.Value.Index != want.Index {
			t.Errorf("%s: %s", fields, p.Detail)
		}
	}
	for _, fields := range []string{`"where":{"tenant":"t1","phone":"555-0103"}`, `"where":{"tenant":"t1"},"contains":"555-0103"`} {
		if p := x.erasureProblem(400, fields); !strings.Contains(p.Detail, "set all") {
			t.Errorf("%s: %s", fields, p.Detail)
		}
	}
	x.erasureProblem(400, `"where":{"Phone":"555-0103"}`)
	for fields, want := range map[string]string{
		`"where":{"country":"Norway"}`:                                              `"rows":11,`,
		`"all":true,"where":{"tenant":"t1","phone":["555-0102","555-0103"]}`:        `"matches":{"where":{"phone":[0,1],"tenant":[1]}},"unmatched_values":1`,
		`"any":true,"where":{"tenant":"t1","phone":"555-0102"},"contains":"nobody"`: `"matches":{"where":{"phone":[1],"tenant":[5]},"contains":[0]}`,
	} {
		if got := x.want(200, "root", postErasure, `{"stream":"people","dry_run":true,`+fields+`}`); !strings.Contains(got, want) {
			t.Errorf("%s: %s", fields, got)
		}
	}
}

func TestEraseFailsWithItsResultIfRowsAreUncertain(t *testing.T) {
	x := newTeams(t)
	x.fillPeople()
	shown := x.want(200, "root", postErasure, `{"stream":"people","contains":"ann@example.com","dry_run":true,"show_rows":true}`)
	if strings.Count(shown, `"verdict":"matched"`) != 1 || strings.Count(shown, `"verdict":"uncertain"`) != 9 || !strings.Contains(shown, `{"error":`) {
		t.Errorf("the dry run shows %s", shown)
	}
	x.want(403, "only-admin", postErasure, `{"stream":"people","contains":"ann","dry_run":true,"show_rows":true}`)

	p := x.erasureProblem(409, `"contains":"ann@example.com","reference":"T-1"`)
	if got := p.Result; p.Code != "unchecked-rows" || got.Rows != 1 || got.Uncertain != 9 || len(got.UncheckedSample) != 9 || got.Receipt == "" {
		t.Fatalf("%+v with %+v", p, got)
	}
	got := x.want(200, "root", postErasure, `{"stream":"people","contains":"ann@example.com","reference":"T-1","keep_reviewed":true}`)
	if !strings.Contains(got, `"unchecked":0,"reviewed":9`) || !strings.Contains(got, p.Result.Receipt) {
		t.Errorf("the review: %s", got)
	}
}

func TestReceiptSaysThatSalvageKeepsAQuarantine(t *testing.T) {
	if text := strings.Join(notCovered(), " "); !strings.Contains(text, "quarantine rm") {
		t.Error(text)
	}
}

func FuzzEraseRequest(f *testing.F) {
	f.Add(`{"prefix":"","where":{"a.b":[42,"x",true],"c":1},"keys_base64":["AA=="],"keys":"k","dry_run":false}`)
	f.Add(` { "stream" : "s" , "positions" : [ ] , "contains" : [ "\u00e9" ] } `)
	f.Fuzz(func(t *testing.T, body string) {
		r, err := parseEraseRequest([]byte(body))
		if err != nil {
			return
		}
		if !json.Valid([]byte(body)) {
			t.Fatal("invalid JSON was accepted")
		}
		_, _ = eraseQuery(&r.EraseRequest, nil) // it must not panic
	})
}
