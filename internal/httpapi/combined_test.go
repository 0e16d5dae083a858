package httpapi

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// lossyTransport loses the response to one multi-stream request.
type lossyTransport struct {
	http.RoundTripper
	combined atomic.Int64
}

func (l *lossyTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := l.RoundTripper.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if r.URL.Path == "/v1/rows" && l.combined.Add(1) == 8 {
		return nil, errors.Join(errors.New("the connection broke"), resp.Body.Close())
	}
	return resp, nil
}

func TestConcurrentAppendsAtTwoWriters(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	transport := &lossyTransport{RoundTripper: a.Client().Transport}
	c, err := sdk.New(sdk.Config{URL: a.URL, HTTP: &http.Client{Transport: transport}})
	a.site.must(err)
	const callers, each = 64, 20
	var running sync.WaitGroup
	for caller := range callers {
		running.Go(func() {
			stream, options := fmt.Sprint(`é"/`, caller%10), sdk.AppendOptions{}
			if caller%4 == 0 {
				stream, options.IfLast = fmt.Sprint("own-", caller), "none"
			}
			for i := range each {
				payload := fmt.Sprint(caller, []string{"-", "\n\xff"}[i%2], i)
				got, err := c.Append(t.Context(), stream, []segment.Row{{Payload: []byte(payload)}}, options)
				if err != nil {
					t.Error(err)
					return
				}
				for row, err := range []*peer{a, b}[got.Shard].writer.Read(t.Context(), stream, got.First, got.Last) {
					if err != nil || string(row.Payload) != payload {
						t.Errorf("%+v has %q, want %q: %v", got, row.Payload, payload, err)
					}
				}
				if options.IfLast != "" {
					options.IfLast = got.LastToken
				}
			}
		})
	}
	running.Wait()
	if got := int(a.writer.Status()[0].NextSeq+b.writer.Status()[0].NextSeq) - 2; got != callers*each {
		t.Errorf("%d rows are stored, want %d", got, callers*each)
	}
	if got := transport.combined.Load(); got < 8 {
		t.Errorf("no response was lost, because there were only %d multi-stream requests", got)
	}
}

func TestTemporaryFailureOfOneStreamSetsRetryAfter(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	routes := serverOf(setup{Writer: s.writer, Reader: s.reader, Catalog: s.cat, Epoch: 1, Shards: 1})
	for want, err := range map[string]error{"": broker.ErrInvalid, "10": &localtier.BackpressureError{RetryAfter: 10 * time.Second}} {
		w := httptest.NewRecorder()
		routes.problemsOf(w, httptest.NewRequest(http.MethodPost, "/v1/rows", strings.NewReader("")), []broker.AppendResult{{}, {Err: err}})
		if got := w.Header().Get("Retry-After"); got != want {
			t.Errorf("%v: Retry-After is %q, want %q", err, got, want)
		}
	}
}
