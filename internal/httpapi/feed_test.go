package httpapi

import (
	"context"
	"fmt"
	"io"
	"iter"
	"net"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/chainread"
	"github.com/strandline/strandline/internal/chainread/feed"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/server/memlimit"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func TestFollowersShareOneGetPerSlot(t *testing.T) {
	effort.Long(t)
	for _, path := range []string{"/v1/streams/a/rows", "/v1/shards/0/rows"} {
		t.Run(path, func(t *testing.T) {
			s := newSite(t, 1)
			var followers []*following
			for i := range 266 {
				f, p, err := followed(t.Context(), s.other.URL, path, url.Values{"since": {"1h"}}, i%2 == 0)
				if err != nil || p != nil {
					t.Fatalf("follower %d: %+v, %v", i, p, err)
				}
				t.Cleanup(func() { _ = f.body.Close() }) // it was only read
				followers = append(followers, f)
			}
			const slots = 3
			before := s.stores[0].Counters().Requests[objstore.OpGet]
			for i := range slots {
				large := strings.Repeat("x", i/2*feed.PageBytes) // the last slot takes two pages
				s.append("a", large, fmt.Sprint(i))
				s.flush()
				for _, f := range followers {
					mustNext(t, f, large)
					mustNext(t, f, fmt.Sprint(i))
				}
			}
			if gets := s.stores[0].Counters().Requests[objstore.OpGet] - before; gets != slots {
				t.Errorf("%d GETs for %d slots", gets, slots)
			}
		})
	}
}

func TestSharedPagesHonourTrimAndDelete(t *testing.T) {
	const stream, shard = "/v1/streams/a/rows", "/v1/shards/0/rows"
	s := newSite(t, 1)
	s.append("a", "a1", "a2")
	s.append("b", "b1")
	s.flush()
	first := func(path, want string) { // its follower stays, and keeps the pages cached
		t.Helper()
		mustNext(t, mustFollow(t, s.other.URL, path, nil), want)
	}
	refused := func(from, code string) {
		t.Helper()
		if _, p, err := followed(t.Context(), s.other.URL, stream, url.Values{"from": {from}}, false); err != nil || p == nil || p.Code != code {
			t.Fatalf("from %s: %+v, want %s: %v", from, p, code, err)
		}
	}
	first(stream, "a1")
	first(shard, "a1")
	_, err := s.cat.TrimStream(t.Context(), "a", segment.Pos{Epoch: 1, Seq: 2})
	s.must(err)
	first(stream, "a2")
	first(shard, "a2")
	refused("1", "trimmed")
	_, err = s.cat.DeleteStream(t.Context(), "a")
	s.must(err)
	first(shard, "b1")
	refused("2", "deleted")
}

// growing is a catalog and bucket in which every stream has the same rows of 1 KiB.
type growing struct {
	plenty
	last, liveFrom atomic.Uint64
	queries, reads atomic.Int64
}

func (g *growing) FindStreams(_ context.Context, names []string) (out []catalog.Stream, _ error) {
	g.queries.Add(1)
	for _, name := range names {
		out = append(out, catalog.Stream{
			Name: name, Last: segment.Pos{Epoch: 1, Seq: segment.Seq(g.last.Load())}, LiveFrom: segment.Pos{Epoch: 1, Seq: segment.Seq(g.liveFrom.Load())},
		})
	}
	return out, nil
}

func (g *growing) Stream(ctx context.Context, name string) (catalog.Stream, error) {
	streams, err := g.FindStreams(ctx, []string{name})
	return streams[0], err
}

// Chain reports every row as published, as a catalog does before it accepts a trim.
func (g *growing) Chain(ctx context.Context, c segment.Chain) (catalog.ChainRow, error) {
	row, err := g.plenty.Chain(ctx, c)
	row.NextSeq = segment.Seq(g.last.Load()) + 1
	return row, err
}

func (g *growing) Plan(context.Context, catalog.PlanRequest) (catalog.Plan, error) {
	return catalog.Plan{}, nil
}

func (g *growing) RowsWithin(ctx context.Context, name string, from segment.Pos, b coldload.Bounds) iter.Seq2[coldload.Row, error] {
	g.reads.Add(1)
	if uint64(from.Seq) < g.liveFrom.Load() {
		return func(yield func(coldload.Row, error) bool) { yield(coldload.Row{}, coldload.ErrTrimmed) }
	}
	return g.plenty.RowsWithin(ctx, name, from, b)
}

// serve starts a reader in virtual time. Its followers stall until their connection is read.
func (g *growing) serve(t *testing.T) (_ *server, follow func(stream string, limit int) net.Conn) {
	l, s := newPipes(), serverOf(setup{Reader: g, Catalog: g, Epoch: 1, Shards: 1})
	srv := NewServer(s.handler(), discard())
	go func() { _ = srv.Serve(l) }() // it ends with Close
	t.Cleanup(func() {
		_ = srv.Close() // closing pipes cannot fail
		synctest.Wait()
		if n := cachedBytes(s); n != 0 {
			t.Errorf("%d bytes are cached without followers", n)
		}
	})
	return s, func(stream string, limit int) net.Conn {
		conn := l.dial()
		if _, err := fmt.Fprintf(conn, "GET /v1/streams/%s/rows?follow=true&limit=%d HTTP/1.0\r\n\r\n", stream, limit); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		return conn
	}
}

func cachedBytes(s *server) int {
	return s.Broker.Stats().CachedBytes
}

func TestStalledFollowerDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rows = memlimit.DefaultFollowerPages / (6 << 10) // each byte is escaped, so they overflow the cache
		var g growing
		g.last.Store(rows)
		s, follow := g.serve(t)
		stalled, began := follow("s", 100), time.Now()
		if n := rowsIn(follow("s", rows)); n != rows || time.Since(began) != 0 || g.reads.Load() != 1 || cachedBytes(s) > memlimit.DefaultFollowerPages {
			t.Errorf("%d rows after waiting %v, from %d reads, %d bytes cached", n, time.Since(began), g.reads.Load(), cachedBytes(s))
		}
		if n := rowsIn(stalled); n != 100 || g.reads.Load() != 2 {
			t.Errorf("after its pages were evicted: %d rows, %d reads", n, g.reads.Load())
		}
	})
}

func TestStalledLoadsYieldAndHonourTrims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g growing
		g.last.Store(500)
		_, follow := g.serve(t)
		var stalled []net.Conn
		for i := range feed.MaxCatchUps {
			stalled = append(stalled, follow(fmt.Sprint(i), 500))
		}
		began := time.Now()
		if n := rowsIn(follow("other", 10)); n != 10 || time.Since(began) > feed.LoadPatience {
			t.Errorf("%d rows after waiting %v", n, time.Since(began))
		}
		if n := rowsIn(stalled[0]); n != 500 {
			t.Errorf("%d rows after a stall", n)
		}
		g.liveFrom.Store(400)
		time.Sleep(2 * chainread.TrimCheckEvery)
		if body, err := io.ReadAll(stalled[1]); err != nil || len(body) > 2*feed.PageBytes || !strings.Contains(string(body), `"trimmed"`) {
			t.Errorf("%d bytes after a trim, want one page and an error: %v", len(body), err)
		}
	})
}

func TestFollowedStreamsArePolledTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const streams, polls = 200, 10
		var g growing
		_, follow := g.serve(t)
		rows := make(chan int)
		for i := range streams {
			conn := follow(fmt.Sprint(i), 1)
			go func() { rows <- rowsIn(conn) }()
		}
		g.queries.Store(0)
		time.Sleep(polls * broker.DefaultFollowPoll)
		if n := g.queries.Load(); n != polls {
			t.Errorf("%d queries in %d polls", n, polls)
		}
		g.last.Store(1)
		for range streams {
			if n := <-rows; n != 1 {
				t.Errorf("%d rows, want 1", n)
			}
		}
	})
}
