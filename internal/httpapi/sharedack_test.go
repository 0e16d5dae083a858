package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func TestWaitingSharedAppendsLeaveCapacity(t *testing.T) {
	const bodyBytes, requests = 64 << 20, 1024
	large := strings.Repeat("a", 1<<20)
	for name, c := range map[string]struct {
		ack, logsAck localtier.Ack
		target, body string
		least, most  int // admitted
	}{
		"explicit":     {target: "/v1/streams/s/rows?ack=shared", body: "a", least: requests, most: requests},
		"default":      {ack: localtier.AckShared, target: "/v1/streams/s/rows", body: "a", least: requests, most: requests},
		"many streams": {target: "/v1/rows?ack=shared", body: `{"stream":"s","rows":1}` + "\na\n", least: requests, most: requests},
		"OTLP":         {logsAck: localtier.AckShared, target: logsPattern, body: "a", least: requests, most: requests},
		"large bodies": {target: "/v1/streams/s/rows?ack=shared", body: large, least: 12, most: 48},

		"mirrored":              {target: "/v1/streams/s/rows?ack=mirrored", body: "a", least: requests, most: requests},
		"mirrored by default":   {ack: localtier.AckMirrored, target: "/v1/streams/s/rows", body: "a", least: requests, most: requests},
		"large mirrored bodies": {target: "/v1/streams/s/rows?ack=mirrored", body: large, least: 14, most: 56},
	} {
		t.Run(name, func(t *testing.T) {
			admitted, uploaded := make(chan bool), make(chan struct{})
			wait := func() {
				admitted <- true
				<-uploaded
			}
			bodies := newBodies(bodyBytes)
			h := handlerOf(setup{
				Epoch: 1, Shards: 1, Ack: c.ack, LogsAck: c.logsAck, Bodies: bodies,
				Logs: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { wait() }),
				Writer: &writer{append: func(_ context.Context, stream string, _ []segment.Row, ack localtier.Ack) (localtier.Result, error) {
					if stream == "s" && cmp.Or(ack, c.ack) != localtier.AckLocal {
						wait()
					}
					return localtier.Result{}, nil
				}},
			})
			send := func(method, target, body string) int {
				w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), method, target, strings.NewReader(body))
				h.ServeHTTP(w, r)
				return w.Code
			}
			var senders sync.WaitGroup
			waiting := -1
			for more := true; more; more = <-admitted {
				waiting++
				senders.Go(func() {
					if code := send(http.MethodPost, c.target, c.body); code != http.StatusOK {
						if admitted <- false; code != http.StatusServiceUnavailable {
							t.Errorf("refused with %d", code)
						}
					}
				})
			}
			if waiting < c.least || waiting > c.most {
				t.Errorf("%d appends are waiting, want %d to %d", waiting, c.least, c.most)
			}
			if code := send(http.MethodPost, "/v1/streams/s/rows?ack=local", large); code != http.StatusOK {
				t.Errorf("a local append gets %d", code)
			}
			if !strings.Contains(name, "mirrored") {
				if code := send(http.MethodPost, "/v1/streams/other/rows?ack=mirrored", large); code != http.StatusOK {
					t.Errorf("a mirrored append gets %d", code)
				}
			}
			if code := send(http.MethodGet, "/v1/shards", ""); code != http.StatusOK {
				t.Errorf("another request gets %d", code)
			}
			close(uploaded)
			if senders.Wait(); bodies.shared.bytes.Load() != 0 {
				t.Errorf("%d bytes are still counted", bodies.shared.bytes.Load())
			}
		})
	}
}

func TestForwardedSharedAppendsHaveTheirOwnLimit(t *testing.T) {
	a, _ := newPeerPair(t)
	_, stream := nameOnShard("s", 1)
	a.served.places.sharedForwards.TryAcquire(nil, maxForwards)
	a.expect("POST "+stream+"/rows?ack=shared", "x", http.StatusServiceUnavailable, "")
	a.expect("POST "+stream+"/rows?ack=local", "x", http.StatusOK, `"last":1`)
	a.expect("POST "+stream+"/rows?ack=mirrored", "x", http.StatusOK, `"last":2`)
	a.served.places.sharedForwards.Release(nil, 1)
	a.expect("POST "+stream+"/rows?ack=shared", "x", http.StatusOK, `"last":3`)
}
