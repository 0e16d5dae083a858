package httpapi

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestReadFromOffsetThroughAnotherWriter(t *testing.T) {
	t.Parallel()
	a, stream := newTransactionPeers(t)
	get := "GET " + streamPath(stream) + "/rows?offset="
	a.expect(get+"0", "", http.StatusNotFound, "no-such-stream")
	a.site.begin("p", stream).write("a").commit()
	a.site.flush()
	a.site.begin("o", stream).write("b").commit()
	a.site.begin("q", stream).write("x x").abort()
	a.site.begin("r", stream).write("c").commit()
	a.site.begin("s", stream).write("open")
	for range 2 {
		for offset, want := range map[string]string{"0": "abc", "1": "bc", "1&limit=1": "b", "3": "c", "5": "", "6": "", "9223372036854775807": ""} {
			w := httptest.NewRecorder()
			a.Config.Handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, strings.TrimPrefix(get, "GET ")+offset, nil))
			if w.Code != http.StatusOK {
				t.Fatalf("offset=%s: %s", offset, w.Body)
			}
			var got string
			for text := range strings.Lines(w.Body.String()) {
				var line Line
				a.site.must(json.Unmarshal([]byte(text), &line))
				got += *line.Payload
			}
			if got != want {
				t.Errorf("offset=%s: got %q, want %q", offset, got, want)
			}
		}
		a.site.flush()
	}
	for _, bad := range []string{"", "-1", "x", "9223372036854775808", "1&from=1", "1&tail=1", "1&follow=true"} {
		a.expect(get+bad, "", http.StatusBadRequest, "offset")
	}
	a.expect("GET /v1/streams/plain/rows?offset=0", "", http.StatusBadRequest, "not a Kafka partition")
}
