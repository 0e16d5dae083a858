package httpapi

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/segment"
)

func (s *site) storedRows() (n int) {
	s.t.Helper()
	for shard := range segment.Shard(s.topo.Shards) {
		rows, err := countItems(s.writer.ReadShard(s.t.Context(), shard, 1, 0))
		s.must(err)
		n += rows
	}
	return n
}

func rowPerStream(streams int, payload string) map[string][]segment.Row {
	rows := map[string][]segment.Row{}
	for i := range streams {
		rows[fmt.Sprint(`é"/`, i)] = []segment.Row{{Payload: []byte(payload)}}
	}
	return rows
}

func TestMultiAppenderRequests(t *testing.T) {
	for name, x := range map[string]struct {
		streams                int
		requests               int64 // at the configured URL, for two calls
		lose, tooLarge, reader bool
	}{
		"direct":                              {streams: 1500, requests: 4},
		"lost response":                       {streams: 20, requests: 3, lose: true},
		"a proxy's limit":                     {streams: 20, requests: 42, tooLarge: true},
		"lost response, then a proxy's limit": {streams: 20, requests: 43, lose: true, tooLarge: true},
		"another owner":                       {streams: 20, requests: 1, reader: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, 2)
			var requests atomic.Int64
			m := clientOf(t, sdk.Config{WaitForServer: true}, func(w http.ResponseWriter, r *http.Request) {
				switch {
				case requests.Add(1) == 1 && x.lose:
					s.serveWriter(httptest.NewRecorder(), r)
					panic(http.ErrAbortHandler)
				case x.tooLarge && r.URL.Path == "/v1/rows":
					w.WriteHeader(http.StatusRequestEntityTooLarge)
				case x.reader:
					s.other.Config.Handler.ServeHTTP(w, r)
				default:
					s.serveWriter(w, r)
				}
			}).NewMultiAppender(sdk.AppendOptions{})
			for _, payload := range []string{"plain", "two\nlines\xff"} {
				acked, err := m.Append(t.Context(), rowPerStream(x.streams, payload))
				if err != nil || len(acked) != x.streams {
					t.Fatalf("%d acknowledged: %v", len(acked), err)
				}
				for row, err := range s.writer.Read(t.Context(), acked[0].Stream, acked[0].First, acked[0].Last) {
					if err != nil || string(row.Payload) != payload {
						t.Errorf("stored %q, want %q: %v", row.Payload, payload, err)
					}
				}
			}
			if rows := s.storedRows(); rows != 2*x.streams || requests.Load() != x.requests {
				t.Errorf("%d rows in %d requests, want %d in %d", rows, requests.Load(), 2*x.streams, x.requests)
			}
		})
	}
}

func TestMultiAppenderReportsPartialSuccess(t *testing.T) {
	s := newSite(t, 1)
	rows := rowPerStream(3, "x")
	rows["large"] = make([]segment.Row, MaxRows+1)
	acked, err := clientOf(t, sdk.Config{}, s.serveWriter).NewMultiAppender(sdk.AppendOptions{}).Append(t.Context(), rows)
	if len(acked) != 3 || s.storedRows() != 3 || !errors.Is(err, sdk.ErrTooLarge) || errors.Is(err, sdk.ErrUnknown) {
		t.Errorf("%+v, %v", acked, err)
	}
}

func TestAppendManyRoute(t *testing.T) {
	s := newSite(t, 2)
	keyed := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set(idempotencyHeader, "k")
		s.serveWriter(w, r)
	})
	const first = `{"stream":"a","rows":2}` + "\n1\n2\n"
	post := func(rest string, status, stored int) []byte {
		t.Helper()
		rec, _ := do(t, keyed, http.MethodPost, "/v1/rows", "text/plain", strings.NewReader(first+rest))
		if rec.Code != status || s.storedRows() != stored {
			t.Fatalf("%.80q: status %d and %d rows, want %d and %d: %s", rest, rec.Code, s.storedRows(), status, stored, rec.Body)
		}
		return rec.Body.Bytes()
	}
	for _, header := range []string{
		``, `{"stream":"a","rows":1}`, `{"stream":"b"}`, `{"stream":"b","rows":2}`, `{"stream":"~b","rows":1}`, `{"stream":"\ud800","rows":1}`,
		`{"stream":"b","rows":1}}`, `{"stream":"b","rows":1,"x":1}`, `{"stream":"b","rows":1,"sequence":1}`, `{"stream":"b","rows":1,"producer":"p","sequence":1}`,
	} {
		if body := post(header+"\nx\n", http.StatusBadRequest, 0); !strings.Contains(string(body), "line 4") {
			t.Errorf("%s: the error does not name the line: %s", header, body)
		}
	}
	var many strings.Builder
	for i := range maxAppends {
		fmt.Fprintf(&many, `{"stream":"%d","rows":1}`+"\nx\n", i)
	}
	post(many.String(), http.StatusRequestEntityTooLarge, 0)
	const second = `{"stream":"b","rows":1}` + "\n"
	post(second+"x", http.StatusOK, 3)
	post(second+"x", http.StatusOK, 3)
	var got appendResults
	s.must(json.Unmarshal(post(second+"other", http.StatusMultiStatus, 3), &got))
	if r := got.Results; r[0].Rows != 2 || r[1].Error.Code != "idempotency-key-reused" {
		t.Errorf("%+v", got)
	}
}

func TestAppendManyOnReader(t *testing.T) {
	s := newSite(t, 2)
	for _, path := range []string{"/v1/streams/a/rows", "/v1/rows"} {
		rec, _ := do(t, s.other.Config.Handler, http.MethodPost, path, "text/plain", strings.NewReader(`{"stream":"a","rows":1}`+"\nx\n"))
		if rec.Code != http.StatusMisdirectedRequest || !strings.Contains(rec.Body.String(), `"owner"`) {
			t.Errorf("%s: %d %s", path, rec.Code, rec.Body)
		}
	}
}

func TestAppendManyErrorsNameTheCause(t *testing.T) {
	const first = `{"stream":"a","rows":1}` + "\n" + `{"payload":"x"}` + "\n"
	for rest, want := range map[string]string{
		`{"stream":"b","rows":"1"}`:       `"rows" must be a whole number`,
		`{"stream":"b","rows":0}`:         "at least 1",
		`{"stream":1,"rows":1}`:           `"stream" must be a string`,
		`[]`:                              "JSON object",
		`{"stream":`:                      "incomplete",
		"\n":                              "blank",
		`{"stream":"b","rows":1}` + "\nx": "line 4",
	} {
		if _, err := parseAppends([]byte(first+rest), 0, true, false); !errors.Is(err, broker.ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", rest, err, want)
		}
	}
}

func FuzzParseAppends(f *testing.F) {
	f.Add(`{"stream":"a","rows":2}`+"\n\nx", false)
	f.Add(`{"stream":"a","rows":1,"producer":"p","sequence":0}`+"\n"+`{"payload":"a\nb"}`+"\n"+`{"stream":"b","rows":1}`+"\n"+`{"payload":""}`, true)
	f.Fuzz(func(t *testing.T, body string, ndjson bool) {
		lines, countErr := countRows([]byte(body))
		parsed, err := parseAppends([]byte(body), 0, ndjson, false)
		for _, a := range parsed.appends {
			lines -= 1 + len(a.Rows)
		}
		if err == nil && countErr == nil && lines != 0 {
			t.Errorf("%d lines are unaccounted for", lines)
		}
		if err != nil && problemOf(err).Status >= http.StatusInternalServerError {
			t.Errorf("not a client error: %v", err)
		}
	})
}

func TestAppendManyIsCompactOnlyOnRequestAndSuccess(t *testing.T) {
	s := newSite(t, 2)
	post := func(accept, secondRow string) *httptest.ResponseRecorder {
		body := `{"stream":"a","rows":2,"producer":"p","sequence":1}` + "\nx\ny\n" + `{"stream":"b","rows":1,"producer":"q","sequence":1}` + "\n" + secondRow
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/v1/rows", strings.NewReader(body))
		r.Header.Set("Accept", accept)
		s.serveWriter(w, r)
		return w
	}
	const compact = segment.PositionsType + ", " + jsonType
	var original struct{ Results []Appended }
	s.must(json.Unmarshal(post("*/*", "z").Body.Bytes(), &original))

	body, err := base64.StdEncoding.DecodeString(post(compact, "z").Body.String())
	s.must(err)
	got := make([]segment.Position, 2)
	if shards, ok := segment.DecodePositions(body, got); !ok || shards != 2 {
		t.Fatalf("the retry got %q", body)
	}
	for i, a := range original.Results {
		want := segment.Position{Chain: segment.Chain{Epoch: a.Epoch, Shard: a.Shard}, Term: a.Term, First: a.First, Rows: a.Rows, Repeated: true}
		if got[i] != want {
			t.Errorf("got %+v, want %+v", got[i], want)
		}
	}
	if w := post(compact, "other"); w.Code != http.StatusMultiStatus || w.Header().Get("Content-Type") != jsonType {
		t.Errorf("a partial failure got %d: %s", w.Code, w.Body)
	}
}

func TestUniqueSequencesSaveTheDigestsAndStayRepeatable(t *testing.T) {
	s := newSite(t, 1)
	post := func(unique, row string) (status int, repeated bool) {
		body := `{"stream":"a","rows":1,"producer":"p","sequence":1}` + "\n" + row
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/v1/rows", strings.NewReader(body))
		r.Header.Set(uniqueHeader, unique)
		s.serveWriter(w, r)
		return w.Code, strings.Contains(w.Body.String(), `"repeated":true`)
	}
	for _, step := range []struct {
		unique, row string
		status      int
		repeated    bool
	}{
		{"true", "x", http.StatusOK, false},
		{"true", "not compared", http.StatusOK, true},
		{"", "x", http.StatusOK, true}, // compared with the stored row
		{"", "y", http.StatusConflict, false},
	} {
		if status, repeated := post(step.unique, step.row); status != step.status || repeated != step.repeated {
			t.Errorf("%+v: got status %d, repeated %t", step, status, repeated)
		}
	}
	if n := s.storedRows(); n != 1 {
		t.Errorf("%d rows are stored", n)
	}
}
