package otlp

import (
	"bytes"
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/sitetest"
	"github.com/strandline/strandline/internal/node"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// The sender has the Collector's defaults. It needs 503, because some SDKs drop their records after 429.
func TestRetriesDuringAnOutageAreRefusedBeforeTheyAreStored(t *testing.T) {
	sitetest.Run(t, 1, func(t *testing.T, x *sitetest.Site) {
		var b *broker.Broker
		w := x.Start(func(n *node.Node, w *localtier.Writer, top catalog.Topology) []sitetest.Task {
			b = sitetest.Must(broker.New(n, broker.RoleWriter, broker.Options{}))(t)
			b.Serve(w, top)
			return nil
		})
		r := sitetest.Must(New(Deps{Append: AppendTo(b, localtier.AckShared), KeepRepeats: true}))(t)
		body := protobuf(t, batch(1, "web"))
		send := func() (status int) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			req, response := httptest.NewRequestWithContext(ctx, http.MethodPost, "/v1/logs", bytes.NewReader(body)), httptest.NewRecorder()
			req.Header.Set("Content-Type", asProtobuf)
			if r.ServeHTTP(response, req); ctx.Err() != nil {
				return 0
			}
			return response.Code
		}
		x.PutsFail.Store(true)
		for attempt, want := range []int{0, http.StatusServiceUnavailable, http.StatusServiceUnavailable} {
			if got := send(); got != want {
				t.Errorf("attempt %d got %d, want %d", attempt+1, got, want)
			}
		}
		x.PutsFail.Store(false)
		time.Sleep(time.Minute)
		if got := send(); got != http.StatusOK {
			t.Errorf("after the outage: %d", got)
		}
		next := sitetest.Must(w.Log.Append(t.Context(), "next", []segment.Row{{}}, localtier.AckLocal))(t)
		if copies := next.First - 1; copies != 2 {
			t.Errorf("the record was stored %d times", copies)
		}
	})
}
