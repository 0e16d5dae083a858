package httpapi

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/server/memlimit"
)

func TestBodyLargerThanThePoolIsNotStarved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got taken
		bodies := &Bodies{free: memlimit.NewPool(1 << 20)}
		h := handlerOf(setup{Epoch: 1, Shards: 1, Writer: taking(&got), Bodies: bodies})
		for _, c := range []struct {
			otherBytes int64
			otherTime  time.Duration
			want       int
		}{
			{4 << 10, time.Hour, http.StatusOK},
			{256 << 10, time.Second, http.StatusOK},
			{256 << 10, time.Hour, http.StatusServiceUnavailable},
		} {
			other := &room{of: bodies.free}
			if err := other.grow(c.otherBytes); err != nil {
				t.Fatal(err)
			}
			time.AfterFunc(c.otherTime, other.release)
			if w, _ := do(t, h, "POST", "/v1/streams/s/rows", "", strings.NewReader(strings.Repeat("x", 2<<20))); w.Code != c.want {
				t.Errorf("%+v: got %d %s", c, w.Code, w.Body)
			}
		}
	})
}

// poolWithFree returns a pool of the usual size in which other requests hold all but some bytes.
func poolWithFree(bytes int64) *memlimit.Pool {
	p := memlimit.NewPool(MaxBodiesBytes)
	p.TryAcquire(nil, MaxBodiesBytes-bytes)
	return p
}
