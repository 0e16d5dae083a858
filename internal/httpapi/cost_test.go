package httpapi

import (
	"bytes"
	"encoding/json"
	"io"
	"iter"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/localtier"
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

// leastAllocations is the best of many runs, because other goroutines allocate too and the race
// detector makes pools drop items.
func leastAllocations(f func()) float64 {
	least := math.Inf(1)
	for range 200 {
		least = min(least, testing.AllocsPerRun(1, f))
	}
	return least
}

func TestAppendAllocations(t *testing.T) {
	const most = 22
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
		s.stream(&w, r, rows, false)
	})
	if w.all < 500<<10 || w.writes > 2+w.all/bulkBytes || n > most {
		t.Errorf("%d bytes in %d writes, with %v allocations; want at most %d", w.all, w.writes, n, most)
	}
}

func TestLongLinesWithEveryByteAtEveryOffset(t *testing.T) {
	t.Parallel()
	for _, size := range []int{128, 141} {
		for i := range size << 8 {
			row := segment.Row{Payload: bytes.Repeat([]byte{'x'}, size)}
			row.Payload[i>>8] = byte(i)
			want, err := json.Marshal(LineOf("s", &coldload.Row{Row: row}))
			if got := appendLine(nil, &coldload.ShardRow{Stream: "s", Row: row}, ""); err != nil || string(got) != string(want)+"\n" {
				t.Fatalf("%s, want %s (%v)", got, want, err)
			}
		}
	}
}

func FuzzAppended(f *testing.F) {
	f.Add("orders", uint32(1), uint32(2), uint64(3), uint64(4), uint64(5), uint16(2), false)
	f.Add("\u00e4\"<\u2028\\ and more", uint32(math.MaxUint32), uint32(0), uint64(1<<62), uint64(1<<63), uint64(0), uint16(0), true)
	f.Fuzz(func(t *testing.T, stream string, epoch, shard uint32, term, first, last uint64, rows uint16, repeated bool) {
		if segment.CheckStream(stream) != nil {
			return
		}
		res := localtier.Result{
			Epoch: segment.Epoch(epoch), Shard: segment.Shard(shard), Term: segment.Term(term), First: segment.Seq(first), Last: segment.Seq(last), Repeated: repeated,
		}
		want, err := json.Marshal(appendedOf(stream, res, int(rows)))
		if got := appendAppended(nil, stream, &res, int(rows)); err != nil || string(got) != string(want)+"\n" {
			t.Fatalf("%s, want %s (%v)", got, want, err)
		}
	})
}

func TestNewRequestIDIsAVersion7UUID(t *testing.T) {
	t.Parallel()
	id := newRequestID()
	u, err := uuid.Parse(id)
	age := time.Since(time.Unix(u.Time().UnixTime()))
	if err != nil || u.Version() != 7 || u.Variant() != uuid.RFC4122 || age.Abs() > time.Hour || id == newRequestID() {
		t.Errorf("%s is %v old: %v", id, age, err)
	}
}
