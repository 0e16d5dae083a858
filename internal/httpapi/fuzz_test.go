package httpapi

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/rowformat"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/segment"
)

// FuzzLine: what a line is taken for is what its row reads back as.
func FuzzLine(f *testing.F) {
	for _, s := range []string{
		`{"payload":"a"}`, `{"payload_base64":"/wA="}`, `{"payload":"\ud83d\ude00","ts":"2026-01-02T03:04:05.6Z","txn":"t"}`,
		`{"payload":"\ud83d"}`, `{"payload":"\ufffd"}`, `{"payload":"a"}x`, ``, `null`, `{}`, `{"payload":"a","txn_base64":"/w=="}`, `{"payload":"a","ts":"9999-01-01T00:00:00Z"}`,
	} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		var row segment.Row
		d := rowformat.Decoder{Format: rowformat.Envelope}
		if ok, err := d.Decode(bytes.Clone(line), &row); err != nil || !ok {
			return
		}
		out, err := json.Marshal(LineOf("s", &coldload.Row{Row: row}))
		if err != nil {
			t.Fatal(err)
		}
		var l Line
		if err := json.Unmarshal(out, &l); err != nil {
			t.Fatal(err)
		}
		payload := l.Base64
		if l.Payload != nil {
			payload = []byte(*l.Payload)
		}
		if !bytes.Equal(payload, row.Payload) || l.Txn+string(l.TxnB64) != string(row.Txn) || l.Time.UnixNano() != row.Time {
			t.Fatalf("%q became %+v, which reads %s", line, row, out)
		}
	})
}

// FuzzBody: a body has as many rows as lines, or is refused.
func FuzzBody(f *testing.F) {
	f.Add([]byte("a\nb\n"), true)
	f.Add([]byte("{\"payload\":\"a\"}\n"), false)
	f.Fuzz(func(t *testing.T, body []byte, raw bool) {
		d := &rowformat.Decoder{Format: rowformat.Lines}
		if !raw {
			d.Format, d.Detect = rowformat.Envelope, true
		}
		given := bytes.Clone(body) // rows may change it
		rows, err := rowsOf(d, given, &room{of: memlimit.NewPool(1 << 40)}, nil)
		if err != nil {
			if len(rows) > 0 {
				t.Fatal("rows beside an error")
			}
			return
		}
		if raw {
			var back []byte
			for _, r := range rows {
				back = append(append(back, r.Payload...), '\n')
			}
			if string(bytes.TrimSuffix(back, []byte{'\n'})) != string(bytes.TrimSuffix(body, []byte{'\n'})) {
				t.Fatalf("%q became %q", body, back)
			}
		}
	})
}

// FuzzPositions: a query is refused or means what it says.
func FuzzPositions(f *testing.F) {
	for _, q := range []string{
		"", "from=1&to=2&limit=3", "from=0", "from=2&to=1", "limit=-1", "from=18446744073709551615", "after=18446744073709551615",
		"after=7", "from=e3.t2.9", "after=e3.t2.0", "to=e3.t2.9", "after=2.3", "from=2.3&to=02.04",
	} {
		f.Add(q)
	}
	f.Fuzz(func(t *testing.T, query string) {
		q, err := url.ParseQuery(query)
		if err != nil {
			return
		}
		b, err := boundsOf(q, 7)
		if err != nil {
			return
		}
		begin := q.Get("from") + q.Get("after")
		first := writtenPosition(t, begin, 7)
		if q.Get("after") != "" {
			first.Seq++
		}
		if last := writtenPosition(t, q.Get("to"), 7); b.From != first || b.To != last {
			t.Fatalf("%q: got %s to %s, want %s to %s", query, b.From, b.To, first, last)
		}
		if begin != "" && b.From.Seq == 0 || q.Get("to") != "" && b.To.Seq == 0 {
			t.Fatalf("%q: a bound has seq 0: %s to %s", query, b.From, b.To)
		}
		if (b.Token != nil) != strings.HasPrefix(begin, "e") || b.Token != nil && b.Token.String() != begin {
			t.Fatalf("%q: token %v", query, b.Token)
		}
		if b.Limit < 0 || b.Limit == 0 && q.Get("limit") != "" {
			t.Fatalf("%q: limit %d", query, b.Limit)
		}
	})
}

// writtenPosition returns the position named by a SEQ, an EPOCH.SEQ or a token, without the product's parser.
func writtenPosition(t *testing.T, text string, current segment.Epoch) segment.Pos {
	t.Helper()
	if text == "" {
		return segment.Pos{}
	}
	fields := strings.Split(strings.TrimPrefix(text, "e"), ".")
	seq, err := strconv.ParseUint(fields[len(fields)-1], 10, 64)
	if err != nil {
		t.Fatalf("%q was accepted without a valid seq: %v", text, err)
	}
	if len(fields) == 1 {
		return segment.Pos{Epoch: current, Seq: segment.Seq(seq)}
	}
	epoch, err := strconv.ParseUint(fields[0], 10, 32)
	if err != nil {
		t.Fatalf("%q was accepted without a valid epoch: %v", text, err)
	}
	return segment.Pos{Epoch: segment.Epoch(epoch), Seq: segment.Seq(seq)}
}

// FuzzAppendLine: a row is sent as encoding/json would have it.
func FuzzAppendLine(f *testing.F) {
	f.Add("s", []byte("a\n<&>\u2028\u2029\x00\xff"), []byte("t"), int64(0), uint64(1), "")
	f.Add("s", bytes.Repeat([]byte("plain text "), 20), []byte{}, int64(1), uint64(1), "")
	f.Add("\u00e4\"", []byte("\xe2\x80"), []byte("\xff"), int64(-1), uint64(1<<63), "e1.t2.3")
	f.Fuzz(func(t *testing.T, stream string, payload, txn []byte, ts int64, seq uint64, token string) {
		if !utf8.ValidString(stream) || strings.ContainsAny(token, "\"\\<>&") || !utf8.ValidString(token) || strings.ContainsFunc(token, func(r rune) bool { return r < ' ' || r > '~' }) {
			return // names are UTF-8, tokens are ours
		}
		row := segment.Row{Seq: segment.Seq(seq), Time: ts, Payload: payload, Txn: txn}
		l := LineOf(stream, &coldload.Row{Epoch: 3, Row: row})
		l.Token = token
		var want bytes.Buffer
		if err := json.NewEncoder(&want).Encode(l); err != nil {
			t.Fatal(err)
		}
		var lines lineEncoder
		lines.append(nil, &coldload.ShardRow{Stream: "s", Epoch: 3, Row: segment.Row{Time: row.Time + 1}}, "")
		if got := lines.append(nil, &coldload.ShardRow{Stream: stream, Epoch: 3, Row: row}, token); !bytes.Equal(got, want.Bytes()) {
			t.Fatalf("a lineEncoder wrote %s, want %s", got, want.Bytes())
		}
		if got := appendLine(nil, &coldload.ShardRow{Stream: stream, Epoch: 3, Row: row}, token); !bytes.Equal(got, want.Bytes()) {
			t.Fatalf("%s, want %s", got, want.Bytes())
		}
	})
}

// FuzzRequest: whatever is asked, the answer is one, and problems are problems.
func FuzzRequest(f *testing.F) {
	for _, s := range []string{
		"/v1/streams/s/rows?from=1", "/v1/streams/%2F/rows", "/v1/streams/..%2F../trim", "/v1/shards/0/consumers/c/ack?epoch=1", "/v1/streams/%00/rows?follow=x", "/%zz", "/v1//status",
		"/v1/streams?prefix=a&limit=5", "/v1/shards/99999999999/rows", "/v1/explain?key=x",
	} {
		f.Add("GET", s, "application/json", "gzip", "a", []byte(`{"below":"e1.t1.1"}`))
		f.Add("POST", s, "text/event-stream;q=0.5", "zstd", "e1.t1.1", []byte("\x28\xb5\x2f\xfd"))
	}
	var got taken
	w := taking(&got)
	w.consumers = consumers{}
	b := &bucket{looks: [][]segment.Seq{{}}}
	s := serverOf(setup{Writer: w, Reader: b, Catalog: b, Epoch: 1, Shards: 1, Status: emptyStatus})
	h := s.handler()
	f.Fuzz(func(t *testing.T, method, target, accept, coding, last string, body []byte) {
		if u, err := url.ParseRequestURI(target); err != nil || u.Path == "" || u.Host != "" || strings.Contains(u.RawQuery, "follow") || !validMethod(method) {
			return // net/http lets none of these through; what is followed has no end
		}
		r := httptest.NewRequest(method, "/", bytes.NewReader(body))
		r.URL, _ = url.ParseRequestURI(target)
		r.RequestURI = target
		r.Header["Accept"], r.Header["Content-Encoding"], r.Header[lastEventHeader] = []string{accept}, []string{coding}, []string{last}
		r.Header[idempotencyHeader] = []string{last}
		rec := httptest.NewRecorder()
		h.ServeHTTP(rec, r)
		if rec.Code >= 400 {
			mustProblem(t, rec)
		}
		if rec.Code == http.StatusInternalServerError || rec.Header().Get(requestHeader) == "" {
			t.Fatalf("%s %s: %d %s", method, target, rec.Code, rec.Body)
		}
		if !s.Bodies.free.TryAcquire(nil, MaxBodiesBytes) {
			t.Fatal("room is held")
		}
		s.Bodies.free.Release(nil, MaxBodiesBytes)
	})
}

func validMethod(m string) bool {
	return m != "" && !strings.ContainsFunc(m, func(r rune) bool { return r < 'A' || r > 'Z' })
}
