//go:build !race

package httpapi

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// manyPoster returns a function that sends one row to each of the next maxAppends streams.
func manyPoster(s *site, streams int) func() {
	var body []byte
	sent, row := 0, strings.Repeat("x", 250)+"\n"
	return func() {
		body = body[:0]
		for range maxAppends {
			body = strconv.AppendInt(append(body, `{"stream":"tenant-`...), int64(sent%streams), 10)
			body = strconv.AppendInt(append(body, `","rows":1,"producer":"0123456789abcdef`...), int64(sent%streams), 10)
			body = strconv.AppendInt(append(body, `","sequence":`...), int64(sent/streams), 10)
			body = append(append(body, "}\n"...), row...)
			sent++
		}
		w, r := &countingWriter{header: http.Header{}}, httptest.NewRequest(http.MethodPost, "/v1/rows", bytes.NewReader(body))
		r.Header.Set("Content-Type", "text/plain")
		s.serveWriter(w, r)
		if w.code != http.StatusOK {
			s.t.Fatalf("status %d", w.code)
		}
	}
}

func TestAppendManyAllocations(t *testing.T) {
	post := manyPoster(newSite(t, 4), maxAppends)
	least := testing.AllocsPerRun(1, post)
	for range 2 { // the publisher allocates too
		least = min(least, testing.AllocsPerRun(1, post))
	}
	if least > 8*maxAppends {
		t.Errorf("%v allocations for %d streams", least, maxAppends)
	}
}

// BenchmarkAppendMany is requests with 1,000 of 20,000 streams, without the network.
func BenchmarkAppendMany(b *testing.B) {
	post := manyPoster(newSite(b, 4), 20_000)
	b.ReportAllocs()
	for b.Loop() {
		post()
	}
}

func TestEncodeResultsMatchesJSON(t *testing.T) {
	a := broker.Append{Stream: `<"é">`, Rows: make([]segment.Row, 2)}
	res, failure := localtier.Result{Epoch: 1, Shard: 2, Term: 3, First: 4, Last: 5, Repeated: true}, new(problemOf(broker.ErrInvalid))
	got, err := encodeResults(7, []broker.Append{a, a}, []broker.AppendResult{{Result: res}, {Err: broker.ErrInvalid}}, []*problem{nil, failure})
	if err != nil {
		t.Fatal(err)
	}
	want, err := json.Marshal(appendResults{7, []appendResult{{Appended: appendedOf(a.Stream, res, 2)}, {Error: failure}}})
	if err != nil || string(got) != string(want)+"\n" {
		t.Errorf("got %s, want %s (%v)", got, want, err)
	}
}
