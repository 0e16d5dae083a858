package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/streams/producerwindow"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// newSmallWindowPair is newPeerPair with writers that each remember so many entries, and whose requests share them.
func newSmallWindowPair(t *testing.T, entries int) (a, b *peer) {
	s := newSite(t, 2)
	s.must(s.writer.Close(t.Context()))
	s.window = producerwindow.Limits{Recent: 2, Native: entries}
	a, b = s.newPeer(0), s.newPeer(1)
	for shard, p := range []*peer{a, b} {
		stream, _ := nameOnShard("filler", segment.Shard(shard))
		for n := range 3 {
			_, err := p.writer.AppendWith(t.Context(), stream, oneRow(), localtier.AppendOptions{Producer: localtier.Producer{ID: fmt.Sprint(n), Sequence: 1}, Ack: localtier.AckShared})
			s.must(err)
		}
		// The writer shares entries before it saves its first checkpoint.
		for chain := (segment.Chain{Epoch: 1, Shard: segment.Shard(shard)}); ; time.Sleep(sitePoll) {
			_, err := p.writer.AppendWith(t.Context(), stream, oneRow(), localtier.AppendOptions{Producer: localtier.Producer{ID: "2", Sequence: 1}, Ack: localtier.AckShared})
			s.must(err)
			at, _, err := producerwindow.ReadPosition(t.Context(), s.stores[0], chain)
			if s.must(err); at.Next != 0 {
				break
			}
		}
	}
	return a, b
}

func oneRow() []segment.Row { return []segment.Row{{Payload: []byte("row")}} }

func wantStoredRows(a, b *peer, want int) {
	a.site.t.Helper()
	const fillers = 6
	if got := int(a.writer.Status()[0].NextSeq+b.writer.Status()[0].NextSeq) - 2 - fillers; got != want {
		a.site.t.Errorf("the shards have %d rows, want %d", got, want)
	}
}

func TestKeysAreKeptAndNewOnesWaitAtTheLimit(t *testing.T) {
	t.Parallel()
	const entries, streams = 20, 200
	a, b := newSmallWindowPair(t, entries)
	var events strings.Builder
	for i := range streams {
		fmt.Fprintf(&events, `{"app":"s%d"}`+"\n", i)
	}
	post := func(to *peer, key string, status int, part string) {
		t.Helper()
		to.expect("POST /v1/rows?key_field=app", events.String(), status, part, idempotencyHeader, key, "Content-Type", "application/json")
	}
	_, payments := nameOnShard("payments", 0)
	a.expect("POST "+payments+"/rows", "pay", http.StatusOK, `"rows":1`, idempotencyHeader, "payment")
	sent := 0
	for ; a.writer.Status()[0].ProducerWarning == ""; sent++ {
		post(a, fmt.Sprint(sent), http.StatusOK, `"rows":1`)
		post(b, fmt.Sprint(sent), http.StatusOK, `"repeated":true`)
	}
	if sent < entries-2 {
		t.Errorf("%d requests have filled %d entries", sent, entries)
	}
	b.expect("POST "+payments+"/rows", "pay", http.StatusServiceUnavailable, "backpressure", idempotencyHeader, "new")
	b.expect("POST "+payments+"/rows", "pay", http.StatusOK, `"repeated":true`, idempotencyHeader, "payment")
	post(b, "0", http.StatusOK, `"repeated":true`)
	a.expect("POST /v1/streams/s7/rows", `{"app":"s7"}`, http.StatusOK, `"repeated":true`, idempotencyHeader, "0")
	a.expect("POST /v1/streams/s7/rows", "other", http.StatusConflict, "idempotency-key-reused", idempotencyHeader, "0")
	wantStoredRows(a, b, 1+sent*streams)
}

// OTLP's requests have this form.
func TestProducersOfAForwardedRequestShareAnEntry(t *testing.T) {
	t.Parallel()
	const requests, streams = 10, 100
	a, b := newSmallWindowPair(t, 2*requests)
	for n := range requests {
		for attempt, p := range []*peer{a, b} {
			var appends []broker.Append
			for i := range streams {
				producer := localtier.Producer{ID: fmt.Sprint(n, "-", i), Sequence: 1}
				appends = append(appends, broker.Append{Stream: fmt.Sprint("s", i), Rows: oneRow(), Producer: producer, Request: fmt.Sprint(n)})
			}
			results, err := p.served.Broker.As(broker.Caller{}).AppendMany(t.Context(), appends)
			a.site.must(err)
			for _, res := range results {
				if res.Err != nil || res.Repeated != (attempt > 0) {
					t.Fatalf("request %d, attempt %d: %+v", n, attempt, res)
				}
			}
		}
	}
	wantStoredRows(a, b, requests*streams)
}

func TestGoClientStaysFarFromTheLimit(t *testing.T) {
	effort.Large(t)
	t.Parallel()
	rowsFor := func(from, to int) map[string][]segment.Row {
		rows := map[string][]segment.Row{}
		for i := from; i < to; i++ {
			rows[fmt.Sprint("s", i)] = oneRow()
		}
		return rows
	}
	for name, c := range map[string]struct {
		entries, rows int
		run           func(context.Context, *sdk.Client, *peer) error
	}{
		"single appends": {700, 2000, func(ctx context.Context, c *sdk.Client, _ *peer) error {
			for i := range 2000 {
				if _, err := c.Append(ctx, fmt.Sprint("s", i), oneRow(), sdk.AppendOptions{}); err != nil {
					return err
				}
			}
			return nil
		}},
		"many short loads": {50, 20 * 500, func(ctx context.Context, c *sdk.Client, p *peer) error {
			for range 20 {
				p.dropResponse.Store(true)
				if _, err := c.NewMultiAppender(sdk.AppendOptions{}).Append(ctx, rowsFor(0, 500)); err != nil {
					return err
				}
			}
			return nil
		}},
		"a load of ever new streams": {27_000, 80_000, func(ctx context.Context, c *sdk.Client, _ *peer) error {
			m := c.NewMultiAppender(sdk.AppendOptions{})
			for _, from := range []int{0, 20_000, 40_000, 50_000} {
				if _, err := m.Send(ctx, rowsFor(from, from+20_000)); err != nil {
					return err
				}
			}
			_, err := m.Wait(ctx)
			return err
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := newSmallWindowPair(t, c.entries)
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			client, err := sdk.New(sdk.Config{URL: a.URL, HTTP: &http.Client{Transport: stopWhenFull{a, b, cancel}}})
			a.site.must(err)
			a.site.must(c.run(ctx, client, a))
			wantStoredRows(a, b, c.rows)
		})
	}
}

// stopWhenFull ends a load that would otherwise wait for entries to expire.
type stopWhenFull struct {
	a, b *peer
	stop context.CancelCauseFunc
}

func (s stopWhenFull) RoundTrip(r *http.Request) (*http.Response, error) {
	if full := s.a.writer.Status()[0].ProducerWarning + s.b.writer.Status()[0].ProducerWarning; full != "" {
		s.stop(fmt.Errorf("a window is full: %s", full))
	}
	return s.a.Client().Transport.RoundTrip(r)
}
