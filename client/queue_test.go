package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/strandline/strandline/segment"
)

// faultyNetwork disturbs a third of the requests to a fakeDeployment, and some appends within the
// others. The seed chooses the faults, and the scheduler chooses which requests get them.
type faultyNetwork struct {
	*fakeDeployment

	mu     sync.Mutex
	random *rand.Rand
	hit    map[string]int
}

func (n *faultyNetwork) choose(faults []string, outOf int) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	i := n.random.IntN(outOf)
	if i >= len(faults) {
		return ""
	}
	n.hit[faults[i]]++
	return faults[i]
}

var (
	requestFaults = []string{"request lost", "response lost", "proxy timeout", "slow", "busy", "too large for the proxy"}
	appendFaults  = []string{"backpressure", "not the owner", "refused permanently"}
)

func (n *faultyNetwork) disturbRequest(w http.ResponseWriter, r *http.Request) (handled bool) {
	if r.Method != http.MethodPost {
		return false
	}
	switch n.choose(requestFaults, 3*len(requestFaults)) {
	case "request lost":
		panic(http.ErrAbortHandler)
	case "response lost":
		n.respond(httptest.NewRecorder(), r)
		panic(http.ErrAbortHandler)
	case "proxy timeout":
		n.respond(httptest.NewRecorder(), r)
		w.WriteHeader(http.StatusGatewayTimeout)
	case "slow":
		response := httptest.NewRecorder()
		n.respond(response, r)
		select {
		case <-time.After(2 * splitTime):
		case <-r.Context().Done():
		}
		answering(response.Code, nil, response.Body.String()).ServeHTTP(w, r)
	case "busy":
		answering(http.StatusServiceUnavailable, nil, `{"code":"busy"}`).ServeHTTP(w, r)
	case "too large for the proxy":
		if r.URL.Path == multiPath {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
			break
		}
		fallthrough
	default:
		n.respond(w, r)
	}
	return true
}

// respond adds confirmations to the fakeDeployment, which loses no rows.
func (n *faultyNetwork) respond(w http.ResponseWriter, r *http.Request) {
	if strings.HasSuffix(r.URL.Path, "/confirm") {
		if err := json.NewEncoder(w).Encode(map[string]int{"through": 1 << 30}); err != nil && r.Context().Err() == nil {
			n.t.Error(err)
		}
		return
	}
	n.serve(w, r)
}

func (n *faultyNetwork) disturbAppend(r *http.Request, _ *fakeAppend) *Problem {
	switch n.choose(appendFaults, 30*len(appendFaults)) {
	case "backpressure":
		return &Problem{Status: http.StatusServiceUnavailable, Code: "backpressure"}
	case "not the owner":
		return &Problem{Status: http.StatusMisdirectedRequest, Code: "not-owner", Owner: map[string]string{"a": "http://b", "b": "http://a"}[r.URL.Host]}
	case "refused permanently":
		return &Problem{Status: http.StatusForbidden, Code: "forbidden"}
	}
	return nil
}

// sentAppend is what a testWriter knows about one of its appends.
type sentAppend struct {
	stream   string
	payloads []string
	first    segment.Seq // 0 unless it was acknowledged
	unknown  bool        // it failed with ErrUnknown
}

// testWriter is one goroutine's appends, in order. Its rows are unique.
type testWriter struct {
	t      *testing.T
	name   string
	random *rand.Rand
	sent   []*sentAppend
}

const (
	callsPerWriter = 12
	sharedStreams  = 4
)

func (w *testWriter) next(stream string, rows int) (*sentAppend, []segment.Row) {
	a := &sentAppend{stream: stream}
	for i := range rows {
		a.payloads = append(a.payloads, fmt.Sprint(w.name, "-", len(w.sent), "-", i))
	}
	w.sent = append(w.sent, a)
	return a, rowsOf(a.payloads...)
}

func (w *testWriter) anyStream() string { return fmt.Sprint("s", w.random.IntN(sharedStreams)) }

// awaitRound returns the context of the next call. Calls start in the same instant, so that they share
// requests. Some leave while they are queued, in flight or waiting for a retry.
func (w *testWriter) awaitRound() context.Context {
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second)))
	if w.random.IntN(4) > 0 {
		return w.t.Context()
	}
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Microsecond<<(8+w.random.IntN(10)))
	w.t.Cleanup(cancel)
	return ctx
}

// unknown also checks that an error has one of the causes that the test provides.
func (w *testWriter) unknown(err error) bool {
	if err != nil && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, ErrForbidden) {
		w.t.Errorf("%s: %v", w.name, err)
	}
	return errors.Is(err, ErrUnknown)
}

// appendEach makes calls that have one append each.
func (w *testWriter) appendEach(stream func() string, mostRows int, send func(context.Context, string, []segment.Row) (segment.Seq, error)) {
	for range callsPerWriter {
		a, rows := w.next(stream(), 1+w.random.IntN(mostRows))
		first, err := send(w.awaitRound(), a.stream, rows)
		a.first, a.unknown = first, w.unknown(err)
		for i := range rows { // the caller owns them again
			clear(rows[i].Payload)
		}
	}
}

// appendMany makes calls that return any of the outstanding appends. An error ends all of those.
func (w *testWriter) appendMany(
	streams func() []string,
	send func(context.Context, map[string][]segment.Row) ([]Appended, error),
	wait func(context.Context) ([]Appended, error),
) {
	outstanding := map[string][]*sentAppend{}
	record := func(acknowledged []Appended, err error) {
		for _, got := range acknowledged {
			outstanding[got.Stream][0].first = got.First
			outstanding[got.Stream] = outstanding[got.Stream][1:]
		}
		if err == nil {
			return
		}
		for _, a := range slices.Concat(slices.Collect(maps.Values(outstanding))...) {
			a.unknown = w.unknown(err)
		}
		clear(outstanding)
	}
	for range callsPerWriter {
		rows := map[string][]segment.Row{}
		for _, stream := range streams() {
			var a *sentAppend
			a, rows[stream] = w.next(stream, 1+w.random.IntN(3))
			outstanding[stream] = append(outstanding[stream], a)
		}
		record(send(w.awaitRound(), rows))
	}
	record(wait(w.t.Context()))
	for stream, appends := range outstanding {
		if len(appends) > 0 {
			w.t.Errorf("%s: %d appends to %s were never returned", w.name, len(appends), stream)
		}
	}
}

// someStreams has a new stream too, which gets a one-time producer in MultiAppender.Append.
func (w *testWriter) someStreams() []string {
	streams := []string{w.anyStream(), w.anyStream(), w.anyStream(), fmt.Sprint(w.name, len(w.sent))}
	slices.Sort(streams)
	return slices.Compact(streams)
}

// waysToAppend returns a writer's work for each name of the queue.
func waysToAppend(c *Client, b *Batcher) map[string]func(*testWriter) {
	return map[string]func(*testWriter){
		"Client.Append": func(w *testWriter) {
			w.appendEach(w.anyStream, 3, func(ctx context.Context, stream string, rows []segment.Row) (segment.Seq, error) {
				got, err := c.Append(ctx, stream, rows, AppendOptions{})
				return got.First, err
			})
		},
		"Batcher.Append": func(w *testWriter) {
			w.appendEach(w.anyStream, 1, func(ctx context.Context, stream string, rows []segment.Row) (segment.Seq, error) {
				at, err := b.Append(ctx, stream, rows[0])
				return at.Seq, err
			})
		},
		"Appender.Append": func(w *testWriter) {
			stream := w.anyStream()
			a := c.NewAppender(stream, AppendOptions{})
			w.appendEach(func() string { return stream }, 3, func(ctx context.Context, _ string, rows []segment.Row) (segment.Seq, error) {
				got, err := a.Append(ctx, rows)
				return got.First, err
			})
		},
		"Appender.Send": func(w *testWriter) {
			stream := w.anyStream()
			a := c.NewAppender(stream, AppendOptions{})
			w.appendMany(func() []string { return []string{stream} }, func(ctx context.Context, rows map[string][]segment.Row) ([]Appended, error) {
				return a.Send(ctx, rows[stream])
			}, a.Wait)
		},
		"MultiAppender.Append": func(w *testWriter) {
			m := c.NewMultiAppender(AppendOptions{})
			w.appendMany(w.someStreams, m.Append, m.Wait)
		},
		"MultiAppender.Send": func(w *testWriter) {
			m := c.NewMultiAppender(AppendOptions{})
			w.appendMany(w.someStreams, m.Send, m.Wait)
		},
	}
}

// check compares a writer's appends with the positions of the stored rows, and counts the acknowledged ones.
func (w *testWriter) check(stored map[string][]segment.Seq) (acknowledged int) {
	newest := map[string]segment.Seq{}
	for _, a := range w.sent {
		first := a.first
		if at := stored[a.stream+" "+a.payloads[0]]; a.unknown && len(at) > 0 {
			first = at[0]
		}
		for i, payload := range a.payloads {
			var want []segment.Seq
			if first != 0 {
				want = []segment.Seq{first + segment.Seq(i)}
			}
			row := a.stream + " " + payload
			if !slices.Equal(stored[row], want) {
				w.t.Errorf("row %q is stored at %v, want %v", row, stored[row], want)
			}
			delete(stored, row)
		}
		if a.first == 0 {
			continue
		}
		if a.first <= newest[a.stream] {
			w.t.Errorf("row %q at %d has overtaken the one at %d", a.payloads[0], a.first, newest[a.stream])
		}
		newest[a.stream] = a.first
		acknowledged++
	}
	return acknowledged
}

// An acknowledged append is stored once, where its result says, and after the writer's earlier ones. A
// failed append is not stored, unless its error matches ErrUnknown; it is then stored whole, and at most once.
func TestEveryWayToAppendStoresRowsOnceAndInOrder(t *testing.T) {
	t.Parallel()
	const seeds, writersPerWay = 12, 5
	hit, acknowledged := map[string]int{}, map[string]int{}
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			inVirtualTime(t, 1+uint32(seed%4), func(t *testing.T, d *fakeDeployment) {
				n := &faultyNetwork{fakeDeployment: d, random: rand.New(rand.NewPCG(seed, 0)), hit: hit}
				d.intercept, d.refuse = n.disturbRequest, n.disturbAppend
				c := d.client(Config{URL: "http://a,http://b", Patience: time.Hour, WaitForServer: true})
				b, err := c.NewBatcher(BatcherConfig{Rows: 3, Posts: 2})
				if err != nil {
					t.Fatal(err)
				}
				var running sync.WaitGroup
				writers, ways := map[*testWriter]string{}, waysToAppend(c, b)
				for _, way := range slices.Sorted(maps.Keys(ways)) {
					for i := range writersPerWay {
						w := &testWriter{t: t, name: fmt.Sprint(way, i), random: rand.New(rand.NewPCG(seed, uint64(1+len(writers))))}
						writers[w] = way
						running.Go(func() { ways[way](w) })
					}
				}
				running.Wait()
				b.Close()
				c.combiner.running.Wait()
				d.done.Wait()

				stored := map[string][]segment.Seq{}
				for _, rows := range d.rows {
					for i, row := range rows {
						stored[row] = append(stored[row], segment.Seq(i+1))
					}
				}
				for w, way := range writers {
					acknowledged[way] += w.check(stored)
				}
				if len(stored) > 0 {
					t.Errorf("nobody has sent these rows: %v", stored)
				}
			})
		})
	}
	for _, fault := range slices.Concat(requestFaults, appendFaults) {
		if hit[fault] == 0 {
			t.Errorf("no request met the fault %q", fault)
		}
	}
	for way, n := range acknowledged {
		if n < writersPerWay*callsPerWriter/2 {
			t.Errorf("%s: only %d appends were acknowledged", way, n)
		}
	}
}
