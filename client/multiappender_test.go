package client

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/segment"
)

func TestMultiRequestsFitProxiesAndSpanFewShards(t *testing.T) {
	t.Parallel()
	for _, payload := range []string{strings.Repeat("x", 500), strings.Repeat("\n\xff", 250)} {
		m := (&hosts{}).client(t, Config{Encoding: Identity}).NewMultiAppender(AppendOptions{})
		m.client.producers.learnShards(1, 4)
		rows := map[string][]segment.Row{}
		for i := range 2000 {
			rows[fmt.Sprint("s", i)] = rowsOf(payload, payload, payload)
		}
		todo, err := m.pending(rows)
		if err != nil {
			t.Fatal(err)
		}
		requests, fsyncs := 0, 0
		for todo = m.byOwner(todo)[""]; len(todo) > 0; requests++ {
			r := nextRequest(todo)
			todo = todo[len(r):]
			q := &call{}
			if err := m.client.encodeAppends(q, r); err != nil {
				t.Fatal(err)
			}
			if len(q.body) > proxyBodyBytes {
				t.Errorf("a body has %d bytes", len(q.body))
			}
			fsyncs += len(slices.CompactFunc(r, func(p, q *pendingAppend) bool { return p.shard == q.shard }))
		}
		if requests < 3 || requests > 5 || fsyncs > requests+3 {
			t.Errorf("%d requests cost %d fsyncs", requests, fsyncs)
		}
	}
}

const twoSuccesses = `{"shards":4,"results":[` +
	`{"stream":"a","epoch":1,"shard":0,"term":2,"first":3,"last":40,"rows":38,"first_token":"e1.t2.3","last_token":"e1.t2.40"},` +
	`{"stream":"b","epoch":1,"shard":3,"term":1,"first":5,"last":5,"rows":1,"first_token":"e1.t1.5","last_token":"e1.t1.5"}]}` + "\n"

func FuzzScanSuccesses(f *testing.F) {
	appends := []*pendingAppend{{to: &Appender{stream: "a"}}, {to: &Appender{stream: "b"}}}
	if _, ok := scanSuccesses([]byte(twoSuccesses), appends); !ok {
		f.Fatal("the server's form was not recognised")
	}
	for old, changed := range map[string]string{"": "", `"a"`: `"\u003c"`, ":40": ":040", ":5": ":18446744073709551621", `"}]`: `","repeated":true}]`, ":2": ":", `"},{`: `","pending":true},{`} {
		f.Add([]byte(strings.Replace(twoSuccesses, old, changed, 1)))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		got, ok := scanSuccesses(body, appends)
		if !ok {
			return
		}
		var want multiResponse
		if err := json.Unmarshal(body, &want); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v: %v", got, want, err)
		}
	})
}
