package httpapi

import (
	"context"
	"encoding/json"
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

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/catalog/formatlevel"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// prefixSite is a site in virtual time, whose client uses the cursor "engine" on "wf/".
type prefixSite struct {
	*site
	client     *sdk.Client
	operations atomic.Int64 // of the server, on the catalog

	mu      sync.Mutex
	handled []string       // payloads
	counts  map[string]int // by worker
}

func withPrefixSite(t *testing.T, shards uint32, test func(*testing.T, *prefixSite)) {
	synctest.Test(t, func(t *testing.T) {
		s := &prefixSite{site: newStorage(t, shards), counts: map[string]int{}}
		s.must(formatlevel.Initialize(t.Context(), s.cat))
		counted := verbs.Around(s.cat, func(ctx context.Context, _ verbs.Verb, do func(context.Context) error) error {
			s.operations.Add(1)
			return do(ctx)
		})
		reader, err := coldload.New(counted, s.classes, coldload.Config{})
		s.must(err)
		streams := streamops.New(counted, s.classes, reader)
		s.open(false)
		s.served = serverOf(setup{
			Writer: s.writer, Reader: reader, Catalog: counted, Classes: s.classes, Trimmer: streams.Trimmer(), Streams: streams, Epoch: 1, Shards: shards, Stopping: s.stop,
		})
		s.client, err = sdk.New(sdk.Config{URL: "http://site", HTTP: &http.Client{Transport: InProcess{Handler: s.served.handler()}}})
		s.must(err)
		defer func() { close(s.stop); s.must(s.writer.Close(t.Context())) }()
		test(t, s)
	})
}

func (s *prefixSite) consume(ctx context.Context, worker string, o sdk.PrefixConsumeOptions, pause time.Duration) error {
	o.Name = "engine"
	return s.client.ConsumePrefix(ctx, "wf/", o, func(rows []sdk.Row) error {
		s.mu.Lock()
		for _, row := range rows {
			s.handled = append(s.handled, string(row.Payload))
		}
		s.counts[worker] += len(rows)
		s.mu.Unlock()
		time.Sleep(pause)
		return nil
	})
}

// work starts a follower whose handler takes some time.
func (s *prefixSite) work(worker string, pause time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := s.consume(ctx, worker, sdk.PrefixConsumeOptions{Follow: true}, pause); !errors.Is(err, context.Canceled) {
			s.t.Errorf("worker %s: %v", worker, err)
		}
	})
	return func() { cancel(); running.Wait() }
}

// wantHandled compares the payloads since the last call, in any order.
func (s *prefixSite) wantHandled(want ...string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if got := slices.Sorted(slices.Values(s.handled)); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		s.t.Errorf("handled %v, want %v", got, want)
	}
	s.handled = nil
}

func (s *prefixSite) catchUp(o sdk.PrefixConsumeOptions, want ...string) {
	s.t.Helper()
	s.must(s.consume(s.t.Context(), "", o, 0))
	s.wantHandled(want...)
}

// appendRound appends one row to each of 20 streams under the prefix, and one outside it.
func (s *prefixSite) appendRound(round int) (payloads []string) {
	for i := range 20 {
		payloads = append(payloads, fmt.Sprintf("%02d:%03d", i, round))
		s.append(fmt.Sprint("wf/", i), payloads[i])
	}
	s.append(fmt.Sprint("other/", round), "foreign")
	return payloads
}

func (s *prefixSite) wantStreamsInOrder() {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	last := map[string]string{}
	for _, payload := range s.handled {
		stream, round, _ := strings.Cut(payload, ":")
		if round <= last[stream] {
			s.t.Errorf("stream %s: row %s follows %s", stream, round, last[stream])
		}
		last[stream] = round
	}
}

func TestMembersHandleEachRowOnceWhileTheyJoinAndLeave(t *testing.T) {
	withPrefixSite(t, 4, func(t *testing.T, s *prefixSite) {
		var want []string
		stops := map[int]func(){}
		for round := range 60 {
			switch round {
			case 0, 10, 20:
				stops[round] = s.work(fmt.Sprint(round), 30*time.Millisecond)
			case 30:
				s.reshard(3)
			case 40:
				stops[0]()
			case 50:
				s.takeover(true)
			}
			want = append(want, s.appendRound(round)...)
			time.Sleep(300 * time.Millisecond)
		}
		time.Sleep(5 * time.Second)
		stops[10]()
		stops[20]()
		s.wantStreamsInOrder()
		s.wantHandled(want...)
		if len(s.counts) != 3 {
			t.Errorf("rows per worker: %v", s.counts)
		}
	})
}

func TestASlowHandlerKeepsItsShards(t *testing.T) {
	withPrefixSite(t, 1, func(t *testing.T, s *prefixSite) {
		s.append("wf/a", "1")
		defer s.work("slow", time.Minute)()
		time.Sleep(time.Second)
		defer s.work("standby", 0)()
		s.append("wf/a", "2")
		time.Sleep(50 * time.Second)
		s.wantHandled("1")
		time.Sleep(20 * time.Second)
		s.wantHandled("2")
	})
}

func TestADeadMembersWorkMovesAndItsAcknowledgementIsRefused(t *testing.T) {
	withPrefixSite(t, 1, func(t *testing.T, s *prefixSite) {
		s.append("wf/a", "1")
		h := s.served.handler()
		lines := strings.Fields(postTo(h, "/v1/prefix-cursors/engine/pull?prefix=wf/&member=dead", "").Body.String())
		var end batchEnd
		s.must(json.Unmarshal([]byte(lines[len(lines)-1]), &end))
		ack := func(receipt string, status int, code string) {
			t.Helper()
			w := postTo(h, "/v1/prefix-cursors/engine/ack?prefix=wf/&member=dead", fmt.Sprintf(`{"ack":%q}`, receipt))
			if w.Code != status || !strings.Contains(w.Body.String(), code) {
				t.Errorf("got %d %s, want %s", w.Code, w.Body, code)
			}
		}
		ack(end.Ack[1:], http.StatusBadRequest, "invalid-request")
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		s.must(s.consume(ctx, "heir", sdk.PrefixConsumeOptions{}, 0)) // without Follow, it still waits for the lease
		s.wantHandled("1")
		ack(end.Ack, http.StatusConflict, "reassigned")
	})
}

func TestPrefixCursorMovesBackAfterATakeover(t *testing.T) {
	withPrefixSite(t, 1, func(_ *testing.T, s *prefixSite) {
		s.append("wf/a", "published")
		s.flush()
		s.append("wf/a", "lost", "lost too")
		s.catchUp(sdk.PrefixConsumeOptions{}, "published", "lost", "lost too")
		s.takeover(false)
		s.append("wf/b", "new")
		s.catchUp(sdk.PrefixConsumeOptions{}, "new")
	})
}

func TestPrefixCursorStopsAtDeletedRows(t *testing.T) {
	withPrefixSite(t, 2, func(t *testing.T, s *prefixSite) {
		remove := func(stream string) {
			_, err := s.client.Delete(t.Context(), stream)
			s.must(err)
		}
		s.append("wf/before", "deleted before the cursor existed")
		remove("wf/before")
		s.append("wf/done", "done")
		s.catchUp(sdk.PrefixConsumeOptions{}, "done")
		s.append("other", "foreign")
		s.append("wf/live", "1")
		remove("wf/done")
		remove("other")
		s.catchUp(sdk.PrefixConsumeOptions{}, "1")

		s.append("wf/live", "missed")
		remove("wf/live")
		s.append("wf/live", "2")
		end := s.audit()
		time.Sleep(5 * siteGrace)
		end()
		for range 2 {
			if err := s.consume(t.Context(), "", sdk.PrefixConsumeOptions{}, 0); !errors.Is(err, sdk.ErrTrimmed) {
				t.Errorf("got %v, want ErrTrimmed", err)
			}
		}
		s.wantLag(1, true)
		warnings := 0
		s.catchUp(sdk.PrefixConsumeOptions{SkipExpired: true, Warn: func(error) { warnings++ }}, "2")
		if s.catchUp(sdk.PrefixConsumeOptions{}); warnings != 1 {
			t.Errorf("%d warnings, want 1", warnings)
		}
	})
}

func TestAHandlerMayDeleteTheStreamThatItFinishes(t *testing.T) {
	withPrefixSite(t, 1, func(t *testing.T, s *prefixSite) {
		s.append("wf/a", "finished")
		s.must(s.client.ConsumePrefix(t.Context(), "wf/", sdk.PrefixConsumeOptions{Name: "engine"}, func(rows []sdk.Row) error {
			_, err := s.client.Delete(t.Context(), rows[0].Stream)
			return err
		}))
		s.append("wf/b", "next")
		s.catchUp(sdk.PrefixConsumeOptions{}, "next")
	})
}

func (s *prefixSite) wantLag(rows int64, trimmed bool) {
	s.t.Helper()
	all, err := s.client.Cursors(s.t.Context(), "")
	s.must(err)
	if len(all) != 1 || *all[0].Prefix != "wf/" || all[0].Lag != rows || all[0].Estimated || all[0].Trimmed != trimmed {
		s.t.Errorf("listed %+v, want a lag of %d", all, rows)
	}
}

func TestListResetAndRemoveAPrefixCursor(t *testing.T) {
	withPrefixSite(t, 1, func(t *testing.T, s *prefixSite) {
		ctx := t.Context()
		first := s.appendRound(1)
		s.flush()
		second := s.appendRound(2)
		s.catchUp(sdk.PrefixConsumeOptions{Limit: 5}, first[:5]...)
		s.wantLag(35, false)
		s.must(s.client.ResetPrefixCursor(ctx, "wf/", "engine", "end"))
		s.wantLag(0, false)
		s.catchUp(sdk.PrefixConsumeOptions{})
		s.must(s.client.ResetPrefixCursor(ctx, "wf/", "engine", "start"))
		s.catchUp(sdk.PrefixConsumeOptions{}, slices.Concat(first, second)...)
		s.must(s.client.RemovePrefixCursor(ctx, "wf/", "engine"))
		if err := s.client.RemovePrefixCursor(ctx, "wf/", "engine"); !errors.Is(err, sdk.ErrNoConsumer) {
			t.Errorf("got %v, want ErrNoConsumer", err)
		}
	})
}

func TestAPullsWorkDoesNotGrowWithTheStreams(t *testing.T) {
	operations := map[int]int64{}
	for _, streams := range []int{10, 25_000} {
		withPrefixSite(t, 1, func(t *testing.T, s *prefixSite) {
			appends := make([]localtier.StreamAppend, streams)
			for i := range appends {
				appends[i] = localtier.StreamAppend{Stream: fmt.Sprint("wf/", i), Rows: []segment.Row{{Payload: []byte("old")}}}
			}
			s.writer.AppendMany(t.Context(), appends)
			s.flush()
			if _, err := s.cat.Stream(t.Context(), appends[streams-1].Stream); err != nil {
				t.Fatal(err)
			}
			s.must(s.client.ResetPrefixCursor(t.Context(), "wf/", "engine", "end"))
			s.append("other", "foreign")
			s.append("wf/1", "published")
			s.takeover(true) // so that the row is only in the bucket
			s.operations.Store(0)
			s.catchUp(sdk.PrefixConsumeOptions{Limit: 1}, "published")
			operations[streams] = s.operations.Load()
		})
	}
	// Listing the streams would take over ten operations. The scan races the last pull for a few.
	if operations[25_000] > operations[10]+6 {
		t.Errorf("catalog operations by the number of streams: %v", operations)
	}
}

func TestFollowAPrefixAcrossAReshard(t *testing.T) {
	withPrefixSite(t, 2, func(t *testing.T, s *prefixSite) {
		for round := range 3 {
			s.append(fmt.Sprint("wf/", round), fmt.Sprintf("old%d:1", round))
			time.Sleep(time.Second)
		}
		want := []string{"old1:1", "old2:1"}
		var following sync.WaitGroup
		following.Go(func() {
			for row, err := range s.client.PrefixRows(t.Context(), "wf/", sdk.ReadOptions{Follow: true, Tail: 2, Limit: 42}) {
				if err != nil {
					t.Error(err)
				}
				s.handled = append(s.handled, string(row.Payload))
			}
		})
		time.Sleep(time.Minute)
		want = append(want, s.appendRound(1)...)
		s.reshard(3)
		want = append(want, s.appendRound(2)...)
		following.Wait()
		s.wantStreamsInOrder()
		s.wantHandled(want...)
	})
}

func TestPrefixCursorThroughAnotherWriterAndAReader(t *testing.T) {
	x := newTeams(t)
	s, ctx := x.near.site, t.Context()
	s.must(formatlevel.Initialize(ctx, s.cat))
	reader := httptest.NewServer(handlerOf(setup{
		Reader: s.reader, Catalog: s.cat, Streams: streamops.New(s.cat, s.classes, s.reader), Epoch: 1, Shards: 2, Remote: x.near.remote, Tokens: x.near.tokens,
	}))
	defer reader.Close()
	for _, entry := range []string{x.near.URL, reader.URL} {
		c, err := sdk.New(sdk.Config{URL: entry, Token: func(context.Context) (string, error) { return secretOf("a-app"), nil }})
		s.must(err)
		add := func(p *peer, shard segment.Shard) {
			name, _ := nameOnShard("a/", shard)
			_, err := p.writer.Append(ctx, name, []segment.Row{{Payload: []byte("local")}}, localtier.AckLocal)
			s.must(err)
		}
		add(x.near, 0)
		handled := 0
		s.must(c.ConsumePrefix(ctx, "a/", sdk.PrefixConsumeOptions{Name: "app-1", Follow: true, Limit: 3}, func(rows []sdk.Row) error {
			if handled += len(rows); handled < 3 {
				add(x.far, 1)
			}
			return nil
		}))
		for prefix, name := range map[string]string{"b/": "app-1", "": "app-1", "a/": "other"} {
			if err := c.ConsumePrefix(ctx, prefix, sdk.PrefixConsumeOptions{Name: name}, nil); !errors.Is(err, sdk.ErrForbidden) {
				t.Errorf("cursor %q on %q: got %v, want ErrForbidden", name, prefix, err)
			}
		}
	}
	if own, others := x.want(200, "a", "GET /v1/cursors", ""), x.want(200, "b", "GET /v1/cursors", ""); !strings.Contains(own, `"lag":0`) || strings.Contains(others, "app-1") {
		t.Errorf("listed %s for its team, and %s for another", own, others)
	}
}

func TestOnlyATransactionUnderThePrefixDelaysItsCursor(t *testing.T) {
	t.Parallel()
	a, stream := newTransactionPeers(t)
	s := a.site
	s.must(formatlevel.Initialize(t.Context(), s.cat))
	s.begin("aborted", stream).write("x").abort()
	open := s.begin("open", stream).write("y")
	event, _ := nameOnShard("wf/", 1)
	s.append(event, "event")
	c := clientOf(t, sdk.Config{}, a.ServeHTTP)
	want := func(prefix string, payloads ...string) {
		t.Helper()
		var got []string
		s.must(c.ConsumePrefix(t.Context(), prefix, sdk.PrefixConsumeOptions{Name: "c"}, func(rows []sdk.Row) error {
			for _, row := range rows {
				got = append(got, string(row.Payload))
			}
			return nil
		}))
		if !slices.Equal(got, payloads) {
			t.Errorf("prefix %q: got %v, want %v", prefix, got, payloads)
		}
	}
	want("wf/", "event")
	want("topics/")
	open.commit()
	want("topics/", "y")
}
