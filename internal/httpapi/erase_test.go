package httpapi

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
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

	var got sdk.Erased
	x.near.site.must(json.Unmarshal([]byte(x.want(200, "a", postErasure, `{"prefix":"","contains":["ROW"],"reference":"T-1"}`)), &got))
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
		handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			stop := keepAlive(w, keepAliveEvery)
			time.Sleep(time.Hour + time.Second)
			if stop() {
				_ = json.NewEncoder(w).Encode(map[string]problem{"error": {Status: http.StatusServiceUnavailable, Code: "store-unavailable"}})
			}
		})
		w := httptest.NewRecorder()
		handler(w, nil)
		if spaces := strings.IndexByte(w.Body.String(), '{'); spaces != 360 {
			t.Errorf("%d spaces in an hour", spaces)
		}
		c, err := sdk.New(sdk.Config{URL: "http://localhost", HTTP: &http.Client{Transport: InProcess{Handler: handler}}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Erase(t.Context(), sdk.EraseRequest{Stream: "s", Contains: []string{"x"}}); !errors.Is(err, sdk.ErrUnavailable) {
			t.Errorf("got %v", err)
		}
	})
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
		_, _, _ = eraseQuery(&r) // it must not panic
	})
}
