package main

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/strandline/strandline/client"
)

func TestGroupsInCursorList(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		body := `{"groups":[{"group":"billing","topic":"orders","partitions":[{"partition":0,"offset":40,"lag":2}]}],"next":"n"}`
		switch q := r.URL.Query(); {
		case q.Get("stream") == "older":
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusNotFound)
			body = `{"status":404,"code":"not-found"}`
		case q.Get("after") == "n":
			body = `{"groups":[{"group":"mailer","topic":"orders","partitions":[{"partition":0,"offset":41}]}]}`
		}
		_, _ = w.Write([]byte(body))
	}))
	defer server.Close()
	c, err := client.New(client.Config{URL: server.URL})
	if err != nil {
		t.Fatal(err)
	}
	if offsets, err := listGroupOffsets(t.Context(), c, "older"); err != nil || offsets != nil {
		t.Errorf("from an older server: %v, %v", offsets, err)
	}
	offsets, err := listGroupOffsets(t.Context(), c, "")
	if err != nil {
		t.Fatal(err)
	}
	show := func(asJSON bool) []byte {
		var out bytes.Buffer
		a := &app{}
		a.out, a.json = &out, asJSON
		if err := a.printCursorsAndGroups([]client.Cursor{{Stream: "s", Name: "c"}}, offsets); err != nil {
			t.Fatal(err)
		}
		return out.Bytes()
	}
	text := strings.Join(strings.Fields(string(show(false))), " ")
	for _, want := range []string{"s c start", "billing orders 0 40 2 ", "mailer orders 0 41 unknown"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q lacks %q", text, want)
		}
	}
	var entries []groupOffset
	if err := json.Unmarshal(show(true), &entries); err != nil || len(entries) != 3 || entries[0].Group || !entries[1].Group || *entries[1].Lag != 2 {
		t.Errorf("%+v, %v", entries, err)
	}
}
