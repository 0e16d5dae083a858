//go:build !race

package httpapi

import (
	"bytes"
	"io"
	"iter"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/segment"
)

// countingWriter is a response that counts its writes and allocates nothing.
type countingWriter struct {
	header      http.Header
	code        int
	writes, all int
}

func (c *countingWriter) Header() http.Header            { return c.header }
func (c *countingWriter) WriteHeader(code int)           { c.code = code }
func (*countingWriter) SetReadDeadline(time.Time) error  { return nil }
func (*countingWriter) SetWriteDeadline(time.Time) error { return nil }

func (c *countingWriter) Write(b []byte) (int, error) {
	c.writes, c.all = c.writes+1, c.all+len(b)
	return len(b), nil
}

// leastAllocations is the best of many runs, because other goroutines allocate too.
func leastAllocations(f func()) float64 {
	least := math.Inf(1)
	for range 200 {
		least = min(least, testing.AllocsPerRun(1, f))
	}
	return least
}

func TestAppendAllocations(t *testing.T) {
	const most = 20
	var got taken
	h, w := handler(taking(&got), nil), &countingWriter{header: http.Header{}}
	for _, rows := range []int{1, 100} {
		text := strings.Repeat(strings.Repeat("x", 1024)+"\n", rows)
		body := strings.NewReader(text)
		r := httptest.NewRequest(http.MethodPost, "/v1/streams/orders/rows", io.NopCloser(body))
		r.Header.Set("Content-Type", "text/plain")
		r.Header.Set("Accept", "*/*")
		n := leastAllocations(func() {
			body.Reset(text)
			clear(w.header)
			h.ServeHTTP(w, r)
		})
		if w.code != http.StatusOK || len(got.rows) != rows || n > most {
			t.Errorf("%d rows: status %d, %d rows stored, %v allocations; want at most %d", rows, w.code, len(got.rows), n, most)
		}
	}
}

func TestAppendBuildsOneQueryMap(t *testing.T) {
	const query = "ack=local&producer=p&sequence=1"
	var got taken
	h, w := handler(taking(&got), nil), &countingWriter{header: http.Header{}}
	body := strings.NewReader("row")
	r := httptest.NewRequest(http.MethodPost, "/v1/streams/orders/rows", io.NopCloser(body))
	serve := func() {
		body.Reset("row")
		clear(w.header)
		h.ServeHTTP(w, r)
	}
	without := leastAllocations(serve)
	r.URL.RawQuery = query
	with := leastAllocations(serve)
	parse := leastAllocations(func() { r.Form = r.URL.Query() })
	if w.code != http.StatusOK || with-without > parse {
		t.Errorf("status %d; %v allocations with a query and %v without, but parsing it takes %v", w.code, with, without, parse)
	}
}

func TestReadWritesAndAllocations(t *testing.T) {
	const most = 12
	row := broker.Row{ShardRow: coldload.ShardRow{Stream: "orders", Epoch: 1, Row: segment.Row{Payload: bytes.Repeat([]byte{'x'}, 1024)}}}
	var rows iter.Seq2[broker.Row, error] = func(yield func(broker.Row, error) bool) {
		for n := 0; n < 500 && yield(row, nil); n++ {
		}
	}
	s, r := serverOf(setup{Epoch: 1, Shards: 1}), httptest.NewRequest(http.MethodGet, "/", nil)
	var w countingWriter
	n := leastAllocations(func() {
		w = countingWriter{header: http.Header{}}
		s.stream(&w, r, new(broker.Session), rows, false)
	})
	if w.all < 500<<10 || w.writes > 2+w.all/bulkBytes || n > most {
		t.Errorf("%d bytes in %d writes, with %v allocations; want at most %d", w.all, w.writes, n, most)
	}
}
