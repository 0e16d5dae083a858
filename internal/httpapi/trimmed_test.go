package httpapi

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// wantPayloads makes a request to the writer and compares the rows' payloads, joined by spaces.
func wantPayloads(t *testing.T, s *site, method, target, want string) {
	t.Helper()
	w, p := do(t, *s.routes.Load(), method, target, "", nil)
	var got []string
	for text := range strings.Lines(w.Body.String()) {
		var l Line
		if err := json.Unmarshal([]byte(text), &l); err != nil || l.Payload == nil {
			t.Fatalf("%s: line %q: %v, %+v", target, text, err, p)
		}
		got = append(got, *l.Payload)
	}
	if strings.Join(got, " ") != want {
		t.Fatalf("%s: got %q, want %q", target, got, want)
	}
}

func TestPullOmitsDeletedRows(t *testing.T) {
	for name, move := range map[string]func(*site){
		"local":        func(s *site) { s.flush() },
		"new owner":    func(s *site) { s.takeover(true) },
		"closed epoch": func(s *site) { s.reshard(2) },
	} {
		t.Run(name, func(t *testing.T) {
			const consumer = "/v1/shards/0/consumers/c"
			s := newSite(t, 1)
			_, err := s.writer.CreateConsumer(t.Context(), 0, "c", 0)
			s.must(err)
			s.append("gone", "x", "x", "x")
			s.append("kept", "trimmed", "a", "b", "c")
			s.append("gone", "x", "x")
			move(s)
			_, err = s.cat.DeleteStream(t.Context(), "gone")
			s.must(err)
			_, err = s.cat.TrimStream(t.Context(), "kept", segment.Pos{Epoch: 1, Seq: 5})
			s.must(err)

			wantPayloads(t, s, "POST", consumer+"/pull?epoch=1&limit=2", "a b")
			wantPayloads(t, s, "POST", consumer+"/pull?epoch=1", "a b c")
			do(t, *s.routes.Load(), "POST", consumer+"/ack?epoch=1", jsonType, strings.NewReader(`{"seq":7}`))
			wantPayloads(t, s, "POST", consumer+"/pull?epoch=1", "")
			w, _ := do(t, *s.routes.Load(), "GET", consumer+"?epoch=1", "", nil)
			var got ConsumerOut
			if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || got.Cursor < 9 || got.Lag != 0 {
				t.Errorf("the consumer did not pass the deleted rows: %s, %v", w.Body, err)
			}
		})
	}
}

func TestSinceParameter(t *testing.T) {
	s := newSite(t, 1)
	write := func(payload string) {
		_, err := s.writer.Append(t.Context(), "s", []segment.Row{
			{Time: 1, Payload: []byte("old")}, {Time: time.Now().UnixNano(), Payload: []byte(payload)},
		}, localtier.AckLocal)
		s.must(err)
	}
	write("a")
	s.takeover(true)
	write("b")
	write("c")
	for _, path := range []string{"/v1/streams/s/rows", "/v1/shards/0/rows"} {
		wantPayloads(t, s, "GET", path+"?since=1h", "a b c")
		wantPayloads(t, s, "GET", path+"?since=2001-01-01T00:00:00Z&limit=2", "a b")
		wantPayloads(t, s, "GET", path+"?since=9999-01-01T00:00:00Z", "")
		if _, p := do(t, *s.routes.Load(), "GET", path+"?since=soon", "", nil); p.Status != http.StatusBadRequest || !strings.Contains(p.Detail, "since") {
			t.Errorf("an invalid since: %+v", p)
		}
		f := mustFollow(t, s.owner.URL, path, url.Values{"since": {"1h"}, "limit": {"2"}})
		mustNext(t, f, "a")
		mustNext(t, f, "b")
	}
}
