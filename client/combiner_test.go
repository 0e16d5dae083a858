package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/segment"
)

// testCall is one call of Client.Append. Its rows are unique.
type testCall struct {
	ctx     context.Context
	stream  string
	options AppendOptions
	rows    []string

	got      Appended
	err      error
	returned atomic.Bool
}

// callsTo returns calls of one to three rows, which take turns on some streams.
func (d *fakeDeployment) callsTo(streams, n int) (calls []*testCall) {
	for i := range n {
		call := &testCall{ctx: d.t.Context(), stream: fmt.Sprint("s", i%streams)}
		for row := range 1 + i%3 {
			call.rows = append(call.rows, fmt.Sprint(i, "-", row))
		}
		calls = append(calls, call)
	}
	return calls
}

// start begins the calls in order, in one instant. The returned function waits for them, and
// checks that each success has the positions of its own rows.
func (d *fakeDeployment) start(c *Client, calls []*testCall) (wait func() (rows int)) {
	var running sync.WaitGroup
	for _, call := range calls {
		running.Go(func() {
			rows := rowsOf(call.rows...)
			call.got, call.err = c.Append(call.ctx, call.stream, rows, call.options)
			for i := range rows { // the caller owns them again
				clear(rows[i].Payload)
			}
			call.returned.Store(true)
		})
		synctest.Wait()
	}
	return func() (rows int) {
		d.t.Helper()
		running.Wait()
		for _, call := range calls {
			if call.err != nil {
				continue
			}
			rows += len(call.rows)
			want := Appended{Stream: call.stream, Epoch: 1, Shard: segment.ShardOf(call.stream, d.shards), Term: 2}.part(call.got.First, len(call.rows))
			for i, row := range call.rows {
				if stored := d.rowAt(call.stream, call.got.First+segment.Seq(i)); stored != row || call.got != want {
					d.t.Errorf("row %q: got %+v, where %q is stored", row, call.got, stored)
				}
			}
		}
		return rows
	}
}

// appendAll requires that every call succeeds, and that no other rows are stored.
func (d *fakeDeployment) appendAll(c *Client, calls []*testCall) {
	d.t.Helper()
	d.wantRows(d.start(c, calls)())
	for _, call := range calls {
		if call.err != nil {
			d.t.Error(call.err)
		}
	}
}

func (d *fakeDeployment) wantRequests(most int) {
	d.t.Helper()
	if got := d.asked(); len(got) > most {
		d.t.Errorf("%d requests, want at most %d: %v", len(got), most, got)
	}
}

// knowingClient has learnt the number of shards.
func (d *fakeDeployment) knowingClient(cfg Config) *Client {
	c := d.client(cfg)
	c.shards.learn(1, d.shards)
	return c
}

func inVirtualTime(t *testing.T, shards uint32, test func(*testing.T, *fakeDeployment)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, newFakeDeployment(t, shards)) })
}

func TestConcurrentAppendsShareRequests(t *testing.T) {
	for _, streams := range []int{1, 7, 300} {
		for _, o := range []AppendOptions{{}, {ReportRepeat: true}, {AtMostOnce: true}} {
			inVirtualTime(t, 4, func(_ *testing.T, d *fakeDeployment) {
				calls := d.callsTo(streams, 300)
				for _, call := range calls {
					call.options = o
				}
				d.appendAll(d.client(Config{}), calls)
				d.wantRequests(2 + 1 + 4) // two alone, one that finds the shards, and one for each
			})
		}
	}
}

func TestIdleClientSendsAtOnce(t *testing.T) {
	inVirtualTime(t, 4, func(t *testing.T, d *fakeDeployment) {
		c := d.knowingClient(Config{})
		for i, call := range d.callsTo(3, 6) {
			wait := d.start(c, []*testCall{call})
			if got := len(d.requests()); got != i+1 {
				t.Errorf("call %d waits: %d requests", i+1, got)
			}
			wait()
		}
	})
}

func TestFewCallsDoNotWaitForEachOther(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, d *fakeDeployment) {
		wait := d.start(d.hosts.client(t, Config{}), d.callsTo(1, 20))
		if got := len(d.requests()); got != fewCalls+1 {
			t.Errorf("%d calls were sent at once", got)
		}
		d.wantRows(wait())
		d.wantRequests(fewCalls + 2)
	})
}

func TestSomeCallersKeepSeveralRequestsInFlight(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, d *fakeDeployment) {
		c := d.hosts.client(t, Config{Encoding: Identity})
		c.shards.learn(1, 1)
		wait := d.start(c, d.callsTo(200, 200))
		if got := len(d.requests()); got <= fewCalls+1 {
			t.Errorf("only %d requests are in flight", got)
		}
		d.wantRows(wait())
		d.wantRequests(16)
	})
}

func TestCombinedAppendsKeepTheirOptions(t *testing.T) {
	type tenant struct{}
	inVirtualTime(t, 1, func(t *testing.T, d *fakeDeployment) {
		calls, want := d.callsTo(60, 60), map[string]string{}
		for i, call := range calls {
			token := fmt.Sprint("team-", i%2)
			call.ctx, call.options.Ack = context.WithValue(call.ctx, tenant{}, token), []Ack{AckDefault, AckLocal, AckShared}[i%3]
			want[call.stream] = "Bearer " + token + string(call.options.Ack)
		}
		d.refuse = func(r *http.Request, a *fakeAppend) *Problem {
			if got := r.Header.Get("Authorization") + r.URL.Query().Get("ack"); got != want[a.Stream] {
				t.Errorf("stream %s was sent with %q, want %q", a.Stream, got, want[a.Stream])
			}
			return nil
		}
		d.appendAll(d.knowingClient(Config{Token: func(ctx context.Context) (string, error) { return ctx.Value(tenant{}).(string), nil }}), calls)
		d.wantRequests(1 + 2*6)
	})
}

func TestCombinedAppendsKeepTheirConditionsAndProducers(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, d *fakeDeployment) {
		const streams = 20
		c, calls := d.knowingClient(Config{}), d.callsTo(streams, 2*streams)
		for i, call := range calls {
			call.options = AppendOptions{IfLast: "none", Producer: fmt.Sprint(`"p`, i), Sequence: 7, ReportRepeat: true}
		}
		stored := d.start(c, calls)()
		d.wantRequests(3 + streams)
		calls = slices.DeleteFunc(calls, func(call *testCall) bool {
			p, ok := errors.AsType[*Problem](call.err)
			return ok && errors.Is(p, ErrCondition) && p.Current == d.ends[call.stream] && !errors.Is(call.err, ErrUnknown)
		})
		if len(calls) != streams {
			t.Fatalf("%d calls have won %d streams", len(calls), streams)
		}
		var repeats sync.WaitGroup
		for _, call := range calls {
			repeats.Go(func() {
				if got, err := c.Append(call.ctx, call.stream, rowsOf(call.rows...), call.options); err != nil || !got.Repeated || got.First != call.got.First {
					t.Errorf("the repeat of %+v: %+v, %v", call.got, got, err)
				}
			})
		}
		repeats.Wait()
		d.wantRows(stored)
	})
}

func TestOneBadCallFailsAlone(t *testing.T) {
	for _, streams := range []int{1, 30} {
		for code, status := range map[string]int{"forbidden": http.StatusForbidden, "invalid-request": http.StatusBadRequest} {
			inVirtualTime(t, 1, func(t *testing.T, d *fakeDeployment) {
				calls := d.callsTo(streams, 30)
				calls[10].rows, calls[20].stream = []string{"bad"}, "~reserved"
				d.refuse = func(_ *http.Request, a *fakeAppend) *Problem {
					if slices.Contains(a.payloads, "bad") {
						return &Problem{Status: status, Code: code}
					}
					return nil
				}
				d.wantRows(d.start(d.knowingClient(Config{}), calls)())
				for i, call := range calls {
					want := map[int]error{10: kinds[code], 20: segment.ErrName}[i]
					if !errors.Is(call.err, want) || errors.Is(call.err, ErrUnknown) || want != nil && !strings.Contains(call.err.Error(), call.stream) {
						t.Errorf("call %d: %v, want %v", i, call.err, want)
					}
				}
			})
		}
	}
}

func TestLostResponseToCombinedAppends(t *testing.T) {
	for _, atMostOnce := range []bool{false, true} {
		inVirtualTime(t, 1, func(t *testing.T, d *fakeDeployment) {
			var lost atomic.Bool
			d.intercept = func(_ http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path == multiPath && !lost.Swap(true) {
					d.serve(httptest.NewRecorder(), r)
					panic(http.ErrAbortHandler)
				}
				return false
			}
			calls := d.callsTo(5, 30)
			for _, call := range calls {
				call.options.AtMostOnce = atMostOnce
			}
			d.start(d.knowingClient(Config{}), calls)()
			d.wantRows(60)
			for _, call := range calls[2:] {
				if (call.err != nil) != atMostOnce || errors.Is(call.err, ErrUnknown) != atMostOnce {
					t.Errorf("at most once %v: %v", atMostOnce, call.err)
				}
			}
		})
	}
}

func TestTroubledShardHoldsUpNoOther(t *testing.T) {
	for name, trouble := range map[string]func(d *fakeDeployment){
		"slow": func(d *fakeDeployment) { d.latency[0] = 30 * time.Second },
		"dead owner": func(d *fakeDeployment) {
			takeover := time.Now().Add(30 * time.Second)
			d.refuse = func(r *http.Request, a *fakeAppend) *Problem {
				switch {
				case segment.ShardOf(a.Stream, d.shards) != 0:
				case time.Now().Before(takeover):
					return &Problem{Status: http.StatusMisdirectedRequest, Code: "not-owner", Owner: "http://dead"}
				case r.URL.Host != "b":
					return &Problem{Status: http.StatusMisdirectedRequest, Code: "not-owner", Owner: "http://b"}
				}
				return nil
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 4, func(t *testing.T, d *fakeDeployment) {
				trouble(d)
				calls := d.callsTo(200, 200)
				time.AfterFunc(10*time.Second, func() {
					for _, call := range calls {
						if healthy := segment.ShardOf(call.stream, d.shards) != 0; call.returned.Load() != healthy {
							t.Errorf("stream %s: healthy is %v, but returned is not", call.stream, healthy)
						}
					}
				})
				d.appendAll(d.client(Config{}), calls)
			})
		})
	}
}

func TestQuickShardsShareRequestsUntilOneIsSlow(t *testing.T) {
	inVirtualTime(t, 8, func(t *testing.T, d *fakeDeployment) {
		c, rows := d.knowingClient(Config{}), 0
		// round returns its number of requests, and checks that only shard 0 can hold calls up.
		round := func() int {
			before, calls := len(d.requests()), d.callsTo(200, 200)
			wait := d.start(c, calls)
			time.Sleep(2 * splitTime)
			for _, call := range calls {
				if segment.ShardOf(call.stream, d.shards) != 0 && !call.returned.Load() {
					t.Errorf("stream %s is held up", call.stream)
				}
			}
			rows += wait()
			return len(d.requests()) - before
		}
		round()
		if got := round(); got != 2+1 {
			t.Errorf("%d requests to quick shards, want two alone and a shared one", got)
		}
		d.latency[0] = time.Second / 2
		if got := round(); got != 2+1+8 {
			t.Errorf("%d requests, want the shared one to be sent again by shard", got)
		}
		round()
		if got := round(); got != 2+1+2 {
			t.Errorf("%d requests, want two more for the slow shard", got)
		}
		d.wantRows(5 * 399)
		d.wantRows(rows)
	})
}

// A client that has not noticed a reshard sends a request that spans shards.
func TestRefusedShardsOfOneRequestGoTheirOwnWays(t *testing.T) {
	inVirtualTime(t, 1, func(_ *testing.T, d *fakeDeployment) {
		c := d.knowingClient(Config{})
		d.shards, d.latency = 4, map[segment.Shard]time.Duration{1: 10 * gatherTime, 2: 10 * gatherTime, 3: 10 * gatherTime}
		d.set("c", http.HandlerFunc(d.serve))
		d.refuse = func(r *http.Request, a *fakeAppend) *Problem {
			if owner := []string{"a", "b", "c", "c"}[segment.ShardOf(a.Stream, d.shards)]; owner != r.URL.Host {
				return &Problem{Status: http.StatusMisdirectedRequest, Code: "not-owner", Owner: "http://" + owner}
			}
			return nil
		}
		calls := slices.DeleteFunc(d.callsTo(100, 100), func(call *testCall) bool { return segment.ShardOf(call.stream, 4) == 0 })
		d.appendAll(c, calls)
		d.wantRequests(2*2 + 1 + 3)
	})
}

func TestCombinedAppendsWaitAsLongAsAsked(t *testing.T) {
	for name, refusal := range map[string]http.Handler{
		"whole request": answering(429, map[string]string{"Retry-After": "20"}, `{"status":429,"code":"busy"}`),
		"each append": answering(207, map[string]string{"Retry-After": "20"},
			`{"shards":1,"results":[{"error":{"status":429,"code":"busy"}},{"error":{"status":503,"code":"backpressure"}}]}`),
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 1, func(t *testing.T, d *fakeDeployment) {
				var refused atomic.Bool
				d.intercept = func(w http.ResponseWriter, r *http.Request) bool {
					if r.URL.Path != multiPath || refused.Swap(true) {
						return false
					}
					refusal.ServeHTTP(w, r)
					return true
				}
				// One caller leaves while it is certain that nothing is stored, so its rows must stay out.
				calls := d.callsTo(2, 10)
				leaver := calls[5]
				ctx, cancel := context.WithTimeout(leaver.ctx, 10*time.Second)
				defer cancel()
				leaver.ctx = ctx
				wait := d.start(d.knowingClient(Config{}), calls)
				time.Sleep(19 * time.Second)
				d.wantRequests(3)
				if !leaver.returned.Load() {
					t.Fatal("the call has outlasted its context")
				}
				if !errors.Is(leaver.err, context.DeadlineExceeded) || !errors.Is(leaver.err, ErrUnavailable) || errors.Is(leaver.err, ErrUnknown) {
					t.Error(leaver.err)
				}
				if rows := wait(); rows != 19-len(leaver.rows) {
					t.Errorf("%d rows are acknowledged", rows)
				}
				d.wantRows(19 - len(leaver.rows))
				d.wantRequests(4)
			})
		})
	}
}

func TestCallersLeaveCombinedAppends(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, d *fakeDeployment) {
		d.latency[0] = time.Second
		var lost atomic.Bool
		d.intercept = func(_ http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == multiPath && !lost.Swap(true) {
				d.serve(httptest.NewRecorder(), r)
				panic(http.ErrAbortHandler)
			}
			return false
		}
		calls := d.callsTo(1, 6)
		sent, queued := calls[2], calls[3]
		for call, patience := range map[*testCall]time.Duration{queued: gatherTime / 2, sent: 2 * gatherTime} {
			ctx, cancel := context.WithTimeout(call.ctx, patience)
			defer cancel()
			call.ctx = ctx
		}
		acknowledged := d.start(d.knowingClient(Config{}), calls)()
		if queued.err == nil || errors.Is(queued.err, ErrUnknown) || !errors.Is(sent.err, ErrUnknown) || calls[4].err != nil {
			t.Errorf("queued: %v; sent: %v; the others: %v", queued.err, sent.err, calls[4].err)
		}
		d.wantRows(acknowledged + len(sent.rows))
	})
}

func TestRequestEndsWithItsLastCaller(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, d *fakeDeployment) {
		d.latency[0] = time.Hour
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		c, calls := d.knowingClient(Config{}), d.callsTo(5, 10)
		for _, call := range calls {
			call.ctx = ctx
		}
		d.start(c, calls)()
		synctest.Wait()
		for _, r := range d.requests() {
			if r.Context().Err() == nil {
				t.Errorf("%s is still in flight", r.URL)
			}
		}
		if len(c.combiner.lanes) != 0 {
			t.Errorf("%d lanes remain", len(c.combiner.lanes))
		}
	})
}

func TestProxyRefusesTheMultiStreamRoute(t *testing.T) {
	for _, status := range []int{http.StatusNotFound, http.StatusRequestEntityTooLarge} {
		inVirtualTime(t, 2, func(_ *testing.T, d *fakeDeployment) {
			d.intercept = func(w http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path == multiPath {
					w.WriteHeader(status)
				}
				return r.URL.Path == multiPath
			}
			d.appendAll(d.client(Config{}), d.callsTo(10, 100))
			d.wantRequests(2 + 2*10)
		})
	}
}

func TestCombinedAppendsResumeAfterAGap(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, d *fakeDeployment) {
		c, rows := d.knowingClient(Config{}), 0
		for range 3 {
			rows += d.start(c, d.callsTo(10, 10))()
		}
		for name, p := range d.producers { // a takeover has lost the last append of each
			p.last.Sequence--
			d.producers[name] = p
		}
		calls := d.callsTo(10, 10)
		d.wantRows(rows + d.start(c, calls)())
		for _, call := range calls {
			if call.err != nil {
				t.Error(call.err)
			}
		}
	})
}

func TestCombinedAppenderDoesNotRepeatARefusedSequence(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, d *fakeDeployment) {
		c := d.knowingClient(Config{OnLoss: func(string, segment.Token) {}})
		appender := c.NewAppender("own", AppendOptions{})
		appendRow := func() {
			if _, err := appender.Append(t.Context(), rowsOf("x")); err != nil {
				t.Fatal(err)
			}
		}
		appendRow()
		appendRow()
		name, refusals := appender.producer.Name, 0
		d.refuse = func(_ *http.Request, a *fakeAppend) *Problem {
			if a.Producer != name {
				return nil
			}
			refusals++
			return &Problem{Status: http.StatusConflict, Code: "sequence", Expect: new(uint64(2))}
		}
		wait := d.start(c, d.callsTo(10, 10))
		appendRow()
		wait()
		if refusals != 1 {
			t.Errorf("the refused sequence was sent %d times", refusals)
		}
	})
}
