package httpapi

import (
	"net/http"
	"strings"
	"testing"
)

func TestBodyLargerThanThePoolRunsAlone(t *testing.T) {
	var got taken
	bodies := &Bodies{newBodyPool(1 << 20)}
	h := Handler(Deps{Epoch: 1, Shards: 1, Writer: taking(&got), Bodies: bodies})
	other := &room{of: bodies.free}
	if err := other.grow(1); err != nil {
		t.Fatal(err)
	}
	for _, want := range []int{http.StatusServiceUnavailable, http.StatusOK, http.StatusOK} {
		if w, _ := do(t, h, "POST", "/v1/streams/s/rows", "", strings.NewReader(strings.Repeat("x", 2<<20))); w.Code != want {
			t.Errorf("got %d %s, want %d", w.Code, w.Body, want)
		}
		other.release()
	}
}
