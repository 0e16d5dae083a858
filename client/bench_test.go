package client

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/strandline/strandline/segment"
)

// benchRows are rows of about 200 B that compress as logs do.
func benchRows(n int) []segment.Row {
	rows := make([]segment.Row, n)
	for i := range rows {
		rows[i].Payload = fmt.Appendf(nil, `{"at":%d,"level":"info","msg":"request served","path":"/v1/things/%d","took_ms":%d,"agent":"%s"}`,
			1_700_000_000_000+i, i*7919%100_000, i%97, strings.Repeat("x", 90))
	}
	return rows
}

// BenchmarkAppend is the client's own cost: over loopback, to a server that reads and answers.
func BenchmarkAppend(b *testing.B) {
	for _, e := range []Encoding{Zstd, Gzip, Identity} {
		for _, n := range []int{1, 500} {
			b.Run(fmt.Sprintf("%s/%d", e, n), func(b *testing.B) {
				response := fmt.Sprintf(`{"stream":"s","epoch":1,"term":1,"first":1,"last":%d,"rows":%[1]d,"first_token":"e1.t1.1","last_token":"e1.t1.%[1]d"}`, n)
				srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					_, _ = io.Copy(io.Discard, r.Body) // a client that went away ends the benchmark
					_, _ = io.WriteString(w, response) // likewise
				}))
				defer srv.Close()
				c, err := New(Config{URL: srv.URL, Encoding: e})
				if err != nil {
					b.Fatal(err)
				}
				rows := benchRows(n)
				b.ReportAllocs()
				for b.Loop() {
					if _, err := c.Append(b.Context(), "s", rows, AppendOptions{}); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64(n*b.N)/b.Elapsed().Seconds(), "rows/s")
				c.http.CloseIdleConnections()
			})
		}
	}
}

// acknowledgingTransport acknowledges every append at once, as a writer with four shards.
type acknowledgingTransport struct{}

func (a acknowledgingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil, err
	}
	at := func(stream string, rows int) *segment.Position {
		return &segment.Position{Chain: segment.Chain{Epoch: 1, Shard: segment.ShardOf(stream, 4)}, Term: 1, First: 1, Rows: rows}
	}
	resp := &http.Response{StatusCode: http.StatusOK, Header: http.Header{}}
	if r.URL.Path != multiPath {
		shard := at(strings.Split(r.URL.Path, "/")[3], 0).Chain.Shard
		resp.Body = io.NopCloser(strings.NewReader(fmt.Sprintf(`{"epoch":1,"shard":%d,"term":1,"first":1,"last":%d}`+endLine, shard, bytes.Count(body, []byte("\n")))))
		return resp, nil
	}
	positions := segment.BeginPositions(nil, 4)
	for line := range bytes.Lines(body) {
		if header, ok := bytes.CutPrefix(line, []byte(`{"stream":"`)); ok {
			stream, rest, _ := bytes.Cut(header, []byte(`","rows":`))
			rows, err := strconv.Atoi(string(rest[:bytes.IndexAny(rest, ",}")]))
			if err != nil {
				return nil, err
			}
			positions = segment.AppendPosition(positions, at(string(stream), rows))
		}
	}
	resp.Header.Set("Content-Type", segment.PositionsType)
	resp.Body = io.NopCloser(strings.NewReader(base64.StdEncoding.EncodeToString(positions) + endLine))
	return resp, nil
}

// BenchmarkQueue is the cost of each way to append, without a network.
func BenchmarkQueue(b *testing.B) {
	newClient := func(b *testing.B) *Client {
		c, err := New(Config{URL: "http://a", Encoding: Identity, HTTP: &http.Client{Transport: acknowledgingTransport{}}})
		if err != nil {
			b.Fatal(err)
		}
		b.ReportAllocs()
		return c
	}
	concurrently := func(b *testing.B, streams int64, newWriter func(stream string) func() error) {
		var writers atomic.Int64
		b.SetParallelism(128)
		b.RunParallel(func(pb *testing.PB) {
			for write := newWriter(fmt.Sprint("s", writers.Add(1)%streams)); pb.Next(); {
				if err := write(); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	row := benchRows(1)
	for _, streams := range []int64{1, 1000} {
		b.Run(fmt.Sprint("Client/streams=", streams), func(b *testing.B) {
			c := newClient(b)
			concurrently(b, streams, func(stream string) func() error {
				return func() error {
					_, err := c.Append(b.Context(), stream, row, AppendOptions{})
					return err
				}
			})
		})
	}
	b.Run("Appender", func(b *testing.B) {
		c := newClient(b)
		concurrently(b, 1000, func(stream string) func() error {
			a := c.NewAppender(stream, AppendOptions{})
			return func() error {
				_, err := a.Append(b.Context(), row)
				return err
			}
		})
	})
	b.Run("Batcher", func(b *testing.B) {
		batcher, err := newClient(b).NewBatcher(BatcherConfig{})
		if err != nil {
			b.Fatal(err)
		}
		defer batcher.Close()
		concurrently(b, 1000, func(stream string) func() error {
			return func() error {
				_, err := batcher.Append(b.Context(), stream, row[0])
				return err
			}
		})
	})
	for _, streams := range []int{1, 2000} {
		b.Run(fmt.Sprint("MultiAppender/streams=", streams), func(b *testing.B) {
			m, rows := newClient(b).NewMultiAppender(AppendOptions{}), map[string][]segment.Row{}
			for i := range streams {
				rows[fmt.Sprint("s", i)] = benchRows(max(500/streams, 1))
			}
			for b.Loop() {
				if _, err := m.Send(b.Context(), rows); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkRows is a read over loopback.
func BenchmarkRows(b *testing.B) {
	const n = 20_000
	var body strings.Builder
	for i := range n {
		fmt.Fprintf(&body, `{"stream":"s","epoch":1,"seq":%d,"ts":"2026-01-02T03:04:05.000000006Z","payload":"%s"}`+"\n", i+1, strings.Repeat("x", 200))
	}
	text := body.String()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, text) // a client that went away ends the benchmark
	}))
	defer srv.Close()
	c, err := New(Config{URL: srv.URL})
	if err != nil {
		b.Fatal(err)
	}
	defer c.http.CloseIdleConnections()
	b.ReportAllocs()
	b.SetBytes(int64(len(text)))
	for b.Loop() {
		rows := 0
		for _, err := range c.Rows(b.Context(), "s", ReadOptions{}) {
			if err != nil {
				b.Fatal(err)
			}
			rows++
		}
		if rows != n {
			b.Fatal(rows)
		}
	}
	b.ReportMetric(float64(n*b.N)/b.Elapsed().Seconds(), "rows/s")
}
