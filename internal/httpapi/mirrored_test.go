package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

func (s *site) enableMirror() mirrortable.Store {
	table := s.cat.Mirror()
	s.must(table.Enable(s.t.Context()))
	return table
}

// countingMirror counts the reads of the mirror, and the pieces that they return.
type countingMirror struct {
	mirrortable.Store
	reads, pieces atomic.Int64
}

func (m *countingMirror) Read(ctx context.Context, q mirrortable.Query) (mirrortable.Page, error) {
	page, err := m.Store.Read(ctx, q)
	m.reads.Add(1)
	m.pieces.Add(int64(len(page.Pieces)))
	return page, err
}

type withMirror struct {
	*counting
	table mirrortable.Store
}

func (c withMirror) Mirror() mirrortable.Store { return c.table }

// mirroredSite has a writer whose gates are open, and a server that cannot reach it.
type mirroredSite struct {
	*site
	table      *countingMirror // of that server
	away       http.Handler
	awayReader *coldload.Reader
	broker     *broker.Broker
}

// withMirroredSite runs a test in virtual time; see inVirtualTime. Each shard has published seq 1.
func withMirroredSite(t *testing.T, shards uint32, test func(*testing.T, *mirroredSite)) {
	synctest.Test(t, func(t *testing.T) {
		s := &mirroredSite{site: newStorage(t, shards)}
		s.table = &countingMirror{Store: s.enableMirror()}
		s.open(false)
		defer func() { _ = s.writer.Close(t.Context()) }() // it may have been fenced
		for shard := range segment.Shard(shards) {
			name, _ := nameOnShard("first", shard)
			if shards == 1 {
				name = "first"
			}
			s.appendAs(localtier.AckShared, name, "published")
		}
		cat := withMirror{s.cat, s.table}
		reader, err := coldload.New(cat, s.classes, coldload.Config{})
		s.must(err)
		deps := setup{
			Reader: reader, Catalog: cat, Classes: s.classes, Trimmer: cat, Streams: streamops.New(cat, s.classes, reader), Epoch: 1, Shards: shards,
		}.deps()
		s.away, s.awayReader, s.broker = Handler(deps), reader, deps.Broker
		test(t, s)
	})
}

func (s *site) appendAs(ack localtier.Ack, stream, payload string) segment.Token {
	s.t.Helper()
	res, err := s.writer.Append(context.Background(), stream, []segment.Row{{Payload: []byte(payload)}}, ack)
	s.must(err)
	return res.Token(res.Last)
}

func (s *mirroredSite) mirror(stream string) segment.Token {
	s.t.Helper()
	tok := s.appendAs(localtier.AckMirrored, stream, "mirrored")
	if st, _ := s.cat.Catalog.Stream(s.t.Context(), stream); !st.Last.Less(tok.Pos()) {
		s.t.Fatalf("row %s fell back to the bucket", tok)
	}
	return tok
}

// loseOwner ends the writer's lease, and leaves its rows unpublished for now.
func (s *mirroredSite) loseOwner() {
	st := s.writer.Status()[0]
	s.must(s.cat.ReleaseChain(s.t.Context(), segment.Chain{Epoch: 1}, st.Owner, st.Term))
}

func (s *mirroredSite) expect(request, body string, code int, text string) *httptest.ResponseRecorder {
	s.t.Helper()
	method, target, _ := strings.Cut(request, " ")
	w := httptest.NewRecorder()
	s.away.ServeHTTP(w, httptest.NewRequest(method, target, strings.NewReader(body)))
	if w.Code != code || !strings.Contains(w.Body.String(), text) {
		s.t.Fatalf("%s: %d %s; want %d with %s", request, w.Code, w.Body, code, text)
	}
	return w
}

// tokensOf lists the token of each line of a response. A line without one is listed whole.
func tokensOf(w *httptest.ResponseRecorder) string {
	var tokens []string
	for text := range strings.Lines(w.Body.String()) {
		var line Line
		_ = json.Unmarshal([]byte(text), &line) // then it has no token
		tokens = append(tokens, cmp.Or(line.Token, text))
	}
	return fmt.Sprint(tokens)
}

// followerOf collects what a follower on the other server receives.
type followerOf struct {
	rows chan segment.Token
	err  chan error
	stop func()
}

func (s *mirroredSite) follow(stream string, r broker.Range) *followerOf {
	ctx, cancel := context.WithCancel(s.t.Context())
	f := &followerOf{rows: make(chan segment.Token, 1000), err: make(chan error, 1), stop: func() { cancel(); synctest.Wait() }}
	go func() {
		for row, err := range s.broker.As(broker.Caller{}).FollowRows(ctx, stream, r, func(broker.Start) {}) {
			if err != nil {
				f.err <- err
				return
			}
			f.rows <- row.Token()
		}
	}()
	return f
}

func (f *followerOf) expect(t *testing.T, want segment.Token) {
	t.Helper()
	select {
	case got := <-f.rows:
		if got != want {
			t.Fatalf("row %s, want %s", got, want)
		}
	case err := <-f.err:
		t.Fatalf("%v, want row %s", err, want)
	case <-time.After(250 * time.Millisecond):
		t.Fatalf("row %s did not arrive within 250 ms of virtual time", want)
	}
}

func TestReadsWithoutTheOwnerReturnMirroredRows(t *testing.T) {
	withMirroredSite(t, 1, func(t *testing.T, s *mirroredSite) {
		one, two := s.mirror("s"), s.mirror("s")
		for path, want := range map[string][]segment.Token{
			"/v1/streams/s/rows":                       {one, two},
			"/v1/streams/s/rows?tail=1":                {two},
			"/v1/streams/s/rows?after=" + one.String(): {two},
			"/v1/shards/0/rows?from=2":                 {one, two},
		} {
			w := s.expect("GET "+path, "", http.StatusOK, fmt.Sprintf(`"token":%q`, two))
			if got := tokensOf(w); got != fmt.Sprint(want) || w.Header().Get(completeHeader) != "true" {
				t.Errorf("%s: rows %v, header %v", path, got, w.Header())
			}
		}
		reads := s.table.reads.Load()
		owner := handlerOf(setup{Writer: s.writer, Reader: s.awayReader, Catalog: s.cat, Epoch: 1, Shards: 1})
		w := httptest.NewRecorder()
		owner.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/streams/s/rows", nil))
		if strings.Count(w.Body.String(), "mirrored") != 2 || s.table.reads.Load() != reads {
			t.Errorf("the owner read the mirror %d times, and returned %s", s.table.reads.Load()-reads, w.Body)
		}
		s.expect("GET /v1/streams", "", http.StatusOK, `"stream":"s"`)
		s.append("s", "local")
		for _, path := range []string{"/v1/streams/s/rows?", "/v1/streams/s/rows?tail=1&", "/v1/shards/0/rows?"} {
			s.expect("GET "+path, "", http.StatusConflict, "unpublished-rows")
			s.expect("GET "+path+"published=true", "", http.StatusOK, fmt.Sprintf(`"token":%q`, two))
		}
		s.expect("GET /v1/streams", "", http.StatusConflict, "unpublished-rows")
		s.expect("GET /v1/streams?published=true", "", http.StatusOK, `"stream":"s"`)
	})
}

func TestFollowersWithoutTheOwnerGetMirroredRowsOnce(t *testing.T) {
	withMirroredSite(t, 2, func(t *testing.T, s *mirroredSite) {
		a, _ := nameOnShard("a", 0)
		b, _ := nameOnShard("b", 1)
		followers := map[string][]*followerOf{}
		for _, stream := range []string{a, a, a, b} {
			followers[stream] = append(followers[stream], s.follow(stream, broker.Range{}))
		}
		began, appends := time.Now(), int64(0)
		for i := range 40 {
			for _, stream := range []string{a, b} {
				tok := s.appendAs(localtier.AckMirrored, stream, "row")
				if appends++; i%7 == 3 { // before a poll has seen the row
					s.flush()
				}
				for _, f := range followers[stream] {
					f.expect(t, tok)
				}
				if i%7 == 5 {
					s.flush()
				}
			}
			if i == 20 {
				s.takeover(false)
			}
			time.Sleep(time.Duration(i) * 7 * time.Millisecond)
		}
		time.Sleep(time.Minute)
		if reads, pieces := s.table.reads.Load(), s.table.pieces.Load(); reads > int64(time.Since(began)/chainread.MirrorPoll)+2 || pieces > appends {
			t.Errorf("%d reads of the mirror in %v returned %d pieces of %d appends", reads, time.Since(began), pieces, appends)
		}
		for _, f := range slices.Concat(followers[a], followers[b]) {
			if len(f.rows)+len(f.err) != 0 {
				t.Error("a follower received more than the appended rows")
			}
			f.stop()
		}
		reads := s.table.reads.Load()
		if time.Sleep(time.Minute); s.table.reads.Load() != reads {
			t.Error("the mirror is polled without a follower")
		}
	})
}

func TestFollowerResumesWithinMirroredRows(t *testing.T) {
	withMirroredSite(t, 1, func(t *testing.T, s *mirroredSite) {
		one, two := s.mirror("s"), s.mirror("s")
		resumed, fromNow := s.follow("s", broker.Range{From: one.Pos().Next(), Token: &one}), s.follow("s", broker.Range{FromEnd: true})
		defer resumed.stop()
		defer fromNow.stop()
		resumed.expect(t, two)
		synctest.Wait()
		three := s.mirror("s")
		resumed.expect(t, three)
		fromNow.expect(t, three)
	})
}

func TestShardFollowerCatchesUpOnRowsThatThePollDropped(t *testing.T) {
	withMirroredSite(t, 1, func(t *testing.T, s *mirroredSite) {
		s.mirror("a")
		last := s.mirror("b")
		// Without the buckets the poll can decode nothing, and keeps no row.
		h := handlerOf(setup{Reader: s.reader, Catalog: s.cat, Epoch: 1, Shards: 1})
		for _, s.away = range []http.Handler{h, s.away} {
			w := s.expect("GET /v1/shards/0/rows?follow=true&limit=3", "", http.StatusOK, last.String())
			if got := tokensOf(w); got != "[e1.t1.1 e1.t1.2 e1.t1.3]" {
				t.Errorf("rows %v", got)
			}
		}
	})
}

func TestFollowerReportsUnreadableAndDiscardedMirroredRows(t *testing.T) {
	withMirroredSite(t, 1, func(t *testing.T, s *mirroredSite) {
		s.mirror("s")
		status, err := s.table.Status(t.Context())
		s.must(err)
		_, err = s.stores[0].Delete(t.Context(), []string{mirror.KeyObject(status.Keys[0].ID)})
		s.must(err)
		if err := <-s.follow("s", broker.Range{}).err; !errors.Is(err, coldload.ErrCorrupt) {
			t.Errorf("without the key: %v", err)
		}
	})
	withMirroredSite(t, 1, func(t *testing.T, s *mirroredSite) {
		f := s.follow("s", broker.Range{})
		f.expect(t, s.mirror("s"))
		s.must(s.table.Discard(t.Context(), segment.Chain{Epoch: 1}, 0))
		s.takeover(false)
		if err := <-f.err; !errors.Is(err, catalog.ErrForked) {
			t.Errorf("after its row was marked lost: %v", err)
		}
	})
}

func TestCursorUsesMirroredRowsWithoutTheOwner(t *testing.T) {
	withMirroredSite(t, 1, func(t *testing.T, s *mirroredSite) {
		const cursor = "/v1/streams/s/cursors/c"
		var last segment.Token
		for range 2 { // the stream does not exist the first time
			pulled := make(chan *httptest.ResponseRecorder)
			go func() { pulled <- postTo(s.away, cursor+"/pull?wait=30s", "") }()
			time.Sleep(1234 * time.Millisecond)
			last = s.mirror("s")
			began := time.Now()
			if w := <-pulled; !strings.Contains(w.Body.String(), last.String()) || time.Since(began) > 250*time.Millisecond {
				t.Fatalf("after %v of virtual time: %s", time.Since(began), w.Body)
			}
			s.expect("GET /v1/cursors", "", http.StatusOK, `"lag":1`)
			s.expect("POST "+cursor+"/ack", fmt.Sprintf(`{"token":%q}`, last), http.StatusOK, "")
			s.expect("GET /v1/cursors", "", http.StatusOK, `"lag":0`)
		}
		if w := postTo(s.away, cursor+"/ack", `{"token":"1.99"}`); w.Code == http.StatusOK {
			t.Error("a row after the mirrored ones was acknowledged")
		}
		s.takeover(false)
		next := s.appendAs(localtier.AckShared, "s", "next")
		if got := tokensOf(postTo(s.away, cursor+"/pull", "")); got != fmt.Sprint([]segment.Token{next}) {
			t.Errorf("after the failover: rows %v", got)
		}
	})
}

func TestDeletesWaitForMirroredRows(t *testing.T) {
	withMirroredSite(t, 1, func(t *testing.T, s *mirroredSite) {
		s.appendAs(localtier.AckShared, "s", "published")
		s.appendAs(localtier.AckShared, "other", "published")
		s.mirror("s")
		s.mirror("unlisted")
		s.loseOwner()
		for request, body := range map[string]string{
			"DELETE /v1/streams/s":             "",
			"DELETE /v1/streams/s?if_last=1.2": "",
			"DELETE /v1/streams?prefix=s":      "",
			"POST /v1/streams/s/trim":          `{"below":5}`,
			"POST /v1/streams/unlisted/trim":   `{"before":"2999-01-01"}`,
		} {
			s.expect(request, body, http.StatusConflict, "shard 0")
		}
		s.expect("PUT /v1/streams/s/cursors/c?to=end", "", http.StatusServiceUnavailable, "shard 0")
		s.expect("PUT /v1/streams/s/cursors/c?to=1.5", "", http.StatusServiceUnavailable, "shard 0")
		s.expect("DELETE /v1/streams?prefix=un&dry_run=true", "", http.StatusOK, `"skipped_shards":[0]`)
		s.expect("GET /v1/streams/s/rows", "", http.StatusOK, "published")

		s.expect("DELETE /v1/streams/s?force=true", "", http.StatusOK, `"seq":5`) // after the mirrored row
		s.expect("GET /v1/streams/s/rows", "", http.StatusGone, "deleted")
		s.expect("GET /v1/streams/unlisted/rows", "", http.StatusOK, "mirrored")
		s.expect("DELETE /v1/streams?prefix=un", "", http.StatusOK, `"streams":1`)
	})
}

func TestWriterServesMirroredRowsOfADeadPeer(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	table := a.site.enableMirror()
	_, stream := nameOnShard("s", 1)
	a.expect("POST "+stream+"/rows?ack=shared", "published", http.StatusOK, "")
	for extents := []mirrortable.Extent(nil); len(extents) == 0; { // on a busy machine an append may fall back
		a.expect("POST "+stream+"/rows?ack=mirrored", "mirrored", http.StatusOK, "")
		var err error
		extents, err = table.Extents(t.Context(), segment.Chain{Epoch: 1, Shard: 1})
		a.site.must(err)
	}
	b.crash(1)
	a.closeIdleConnections()
	a.expect("GET "+stream+"/rows", "", http.StatusOK, `"payload":"mirrored"`)
	a.expect("GET "+stream+"/rows?tail=1", "", http.StatusOK, `"payload":"mirrored"`)
	a.expect("POST "+stream+"/cursors/c/pull", "", http.StatusOK, `"payload":"mirrored"`)

	a.expect("DELETE /v1/streams?prefix=s", "", http.StatusConflict, "unpublished-rows")

	// An automatic writer's claim says only that it has no local rows.
	st := b.writer.Status()[0]
	claim, err := json.Marshal(assign.Claim{Member: "b", Term: st.Term, Owner: st.Owner})
	a.site.must(err)
	_, err = a.site.cat.UpdateState(t.Context(), catalog.StateChange{Key: assign.ClaimKey(segment.Chain{Epoch: 1, Shard: 1}), Value: claim})
	a.site.must(err)
	a.expect("POST /v1/flush", "", http.StatusServiceUnavailable, "shard 1", flushHeader, "all")
}

func TestPrefixDeleteIsRetriedOnlyIfNothingWasDeleted(t *testing.T) {
	t.Parallel()
	s := newSite(t, 2)
	s.must(s.writer.Close(t.Context()))
	live, dead := s.newPeer(0), s.newPeer(1)
	liveShard, deadShard := segment.Shard(0), segment.Shard(1)
	if dead.URL < live.URL { // owners are asked in the order of their addresses
		live, dead, liveShard, deadShard = dead, live, deadShard, liveShard
	}
	table := s.enableMirror()
	_, kept := nameOnShard("s", liveShard)
	_, mirrored := nameOnShard("s", deadShard)
	live.expect("POST "+kept+"/rows?ack=shared", "kept", http.StatusOK, "")
	dead.expect("POST "+mirrored+"/rows?ack=shared", "x", http.StatusOK, "")
	for extents := []mirrortable.Extent(nil); len(extents) == 0; { // on a busy machine an append may fall back
		dead.expect("POST "+mirrored+"/rows?ack=mirrored", "x", http.StatusOK, "")
		var err error
		extents, err = table.Extents(t.Context(), segment.Chain{Epoch: 1, Shard: deadShard})
		s.must(err)
	}
	dead.Close()
	deleteThrough := func(remote *Remote) error {
		_, err := s.cat.UpdateState(t.Context(), assign.Member{ID: "spare", Address: "http://spare.invalid", Epoch: 1}.Put())
		s.must(err)
		third := serverOf(setup{
			Writer: withoutShards{live.writer}, Reader: s.reader, Catalog: s.cat, Trimmer: s.cat, Streams: streamops.New(s.cat, s.classes, s.reader),
			Classes: s.classes, Epoch: 1, Shards: 2, Remote: remote, Hold: time.Millisecond,
		})
		_, err = third.Broker.As(broker.Caller{}).DeletePrefix(t.Context(), broker.PrefixDelete{Prefix: "s"})
		return err
	}
	if err := deleteThrough(live.remote); !errors.Is(err, broker.ErrAwaitsTakeover) || !broker.Rejected(err) {
		t.Fatalf("got %v, want a refusal that can be retried", err)
	}
	live.expect("GET "+kept+"/rows", "", http.StatusOK, "kept")
	if err := deleteThrough(&Remote{Transport: diesAfterProbe{live.remote.Transport}}); !errors.Is(err, broker.ErrAwaitsTakeover) || broker.Rejected(err) {
		t.Fatalf("got %v, want a partial delete", err)
	}
	live.expect("GET "+kept+"/rows", "", http.StatusGone, "deleted")
}

type withoutShards struct{ *localtier.Writer }

func (withoutShards) Term(segment.Shard) segment.Term { return 0 }

type diesAfterProbe struct{ http.RoundTripper }

func (d diesAfterProbe) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/healthz" {
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
	}
	return d.RoundTripper.RoundTrip(r)
}
