package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func (s *site) gets() int64 { return s.stores[0].Counters().Requests[objstore.OpGet] }

// The writers of a pair upload nothing by themselves within a test, so these rows are unpublished.
func TestFollowersOfAnotherWriterShareOneUpstream(t *testing.T) {
	t.Parallel()
	_, stream := nameOnShard("s", 1)
	for name, path := range map[string]string{"stream": stream + "/rows", "shard": "/v1/shards/1/rows"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := newPeerPair(t)
			b.expect("POST "+stream+"/rows", "before", http.StatusOK, "")
			var followers []*following
			for range 20 {
				f := mustFollow(t, a.URL, path, nil)
				mustNext(t, f, "before")
				followers = append(followers, f)
			}
			b.expect("POST "+stream+"/rows", "after", http.StatusOK, "")
			for _, f := range followers {
				if l := mustNext(t, f, "after"); l.Token != "e1.t2.2" || f.header.Get(servedByHeader) != byOwner {
					t.Fatalf("token %s, served by %s", l.Token, f.header.Get(servedByHeader))
				}
			}
			if n := b.forwarded.Load(); n != 1 {
				t.Errorf("%d requests to the owner, want 1", n)
			}
			if n := b.writer.Status()[0].Unabsorbed; n != 2 {
				t.Errorf("%d rows are unpublished, want 2", n)
			}
		})
	}
}

func TestForwardedFollowerCatchesUpAtTheOwner(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	_, stream := nameOnShard("s", 1)
	first := mustFollow(t, a.URL, stream+"/rows", nil)
	const rows = 8 // together larger than what followers share
	row := func(i int) string { return strings.Repeat(fmt.Sprint(i), 300<<10) }
	for i := range rows {
		b.expect("POST "+stream+"/rows", row(i), http.StatusOK, "")
		mustNext(t, first, row(i))
	}
	late := mustFollow(t, a.URL, stream+"/rows", nil)
	last := mustFollow(t, a.URL, stream+"/rows", url.Values{"tail": {"1"}})
	now := mustFollow(t, a.URL, stream+"/rows", url.Values{"from": {"now"}})
	for i := range rows {
		mustNext(t, late, row(i))
	}
	mustNext(t, last, row(rows-1))
	b.expect("POST "+stream+"/rows", "new", http.StatusOK, "")
	for _, f := range []*following{first, late, last, now} {
		mustNext(t, f, "new")
	}
	if n := b.writer.Status()[0].Unabsorbed; n != rows+1 {
		t.Errorf("%d rows are unpublished, want all", n)
	}
}

func TestForwardedFollowerOutlivesTheOwner(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	_, stream := nameOnShard("s", 1)
	f := mustFollow(t, a.URL, stream+"/rows", nil)
	b.expect("POST "+stream+"/rows", "one", http.StatusOK, "")
	mustNext(t, f, "one")
	a.site.must(errors.Join(a.writer.Close(t.Context()), b.writer.Close(t.Context())))
	a.own(1)
	a.expect("POST "+stream+"/rows", "two", http.StatusOK, "")
	mustNext(t, f, "two")
	a.site.must(a.writer.Close(t.Context()))
	b.own(1)
	b.expect("POST "+stream+"/rows", "three", http.StatusOK, "")
	mustNext(t, f, "three")
}

func TestForwardedFollowerLearnsOfLostRows(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	s := a.site
	_, stream := nameOnShard("s", 1)
	f := mustFollow(t, a.URL, stream+"/rows", nil)
	b.expect("POST "+stream+"/rows", "lost", http.StatusOK, "")
	mustNext(t, f, "lost")
	lost := b.writer
	b.steal = true
	b.own(1)
	_ = lost.Close(t.Context()) // it was fenced
	b.expect("POST "+stream+"/rows", "x\ny", http.StatusOK, `"first":1`)
	if l, p, err := f.next(); p == nil || p.Code != "forked" {
		t.Errorf("got %+v, %+v, %v; want a fork", l, p, err)
	}
	s.must(b.writer.Flush(t.Context()))
}

func TestWriterServesManyFollowers(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	var followers []*following
	for i := range 300 {
		followers = append(followers, mustFollow(t, s.owner.URL, fmt.Sprintf("/v1/streams/s%d/rows", i%3), nil))
	}
	for round := range 3 {
		s.append(fmt.Sprint("s", round), "row")
		queries := s.cat.streams.Load() + s.cat.chains.Load() + s.cat.plans.Load()
		for i := round; i < len(followers); i += 3 {
			mustNext(t, followers[i], "row")
		}
		// A follower checks for trims only if this process was stalled for a second.
		if n := s.cat.streams.Load() + s.cat.chains.Load() + s.cat.plans.Load() - queries; n > 20 {
			t.Errorf("%d catalog queries for one row", n)
		}
	}
}

func TestListIncludesUnpublishedStreams(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	var names []string
	for i := range segment.Shard(6) {
		name, path := nameOnShard(fmt.Sprint(i), i%2)
		a.expect("POST "+path+"/rows", "x", http.StatusOK, "")
		if names = append(names, name); i == 2 {
			a.expect("POST /v1/flush", "", http.StatusOK, "")
		}
	}
	_, deleted := nameOnShard("1", 1)
	a.expect("DELETE "+deleted, "", http.StatusOK, "")
	a.expect("POST "+deleted+"/rows", "again", http.StatusOK, "")
	list := func(query string) (got []string) {
		t.Helper()
		w, _ := do(t, a, "GET", "/v1/streams?"+query, "", nil)
		for d := json.NewDecoder(w.Body); d.More(); {
			var st StreamOut
			a.site.must(d.Decode(&st))
			if !st.Deleted && (st.Last.Seq != 0 || st.Unpublished.Seq != 0) {
				got = append(got, st.Stream)
			}
		}
		return got
	}
	for query, want := range map[string][]string{
		"": names, "limit=4": names[:4], "prefix=5": names[5:], "limit=2&after=" + url.QueryEscape(names[2]): names[3:5],
	} {
		if got := list(query); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", query, got, want)
		}
	}
	b.Close()
	a.expect("GET /v1/streams", "", http.StatusConflict, "unpublished-rows")
	a.expect("GET /v1/streams?published=true", "", http.StatusOK, "")
}

func FuzzDecodeLine(f *testing.F) {
	f.Add([]byte(`{"stream":"s","epoch":1,"seq":2,"ts":"2026-01-02T15:04:05Z","txn":"t","payload":"a","token":"e1.t1.2"}`))
	f.Add([]byte(`{"stream":"s","epoch":1,"seq":2,"ts":"1970-01-01T00:00:00Z","payload_base64":"/w=="}`))
	f.Add([]byte(endLine))
	f.Fuzz(func(t *testing.T, text []byte) {
		row, err := decodeLine(text)
		if err != nil {
			return
		}
		line := appendLine(nil, &row.ShardRow, row.Token().String())
		again, err := decodeLine(line)
		if err != nil || !bytes.Equal(appendLine(nil, &again.ShardRow, again.Token().String()), line) {
			t.Errorf("%q becomes %q, which decodes to %+v, %v", text, line, again, err)
		}
	})
}

func TestFollowerWaitsForAnUnregisteredSlot(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.append("a", "one")
	s.flush()
	s.cat.unregistered.Store(true)
	f := mustFollow(t, s.other.URL, "/v1/streams/a/rows", nil)
	s.cat.unregistered.Store(false)
	mustNext(t, f, "one")
}
