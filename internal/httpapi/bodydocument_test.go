package httpapi

import (
	"net/http"
	"strings"
	"testing"
)

func TestDataAfterAJSONDocumentIsRefused(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.append("s", "1", "2", "3")
	s.flush()
	for rest, want := range map[string]int{" \n": 200, `{"below":"3"}`: 400, `}{"below":"3"}`: 400, "]": 400} {
		if w, _ := do(t, http.HandlerFunc(s.serveWriter), "POST", "/v1/streams/s/trim", jsonType, strings.NewReader(`{"below":"2"}`+rest)); w.Code != want {
			t.Errorf("with %q: %d %s", rest, w.Code, w.Body)
		}
	}
}
