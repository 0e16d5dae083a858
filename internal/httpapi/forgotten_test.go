package httpapi

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net/http/httptest"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// forget deletes a stream, tears it down and forgets it. No follower sees it as deleted, which would end the follow.
func (s *site) forget(name string) {
	s.t.Helper()
	s.cat.forgetting.Lock()
	defer s.cat.forgetting.Unlock()
	ctx, cat := s.t.Context(), s.cat.Catalog
	plan, err := cat.Plan(ctx, catalog.PlanRequest{Stream: name})
	s.must(err)
	deleted, err := cat.DeleteStream(ctx, name)
	s.must(err)
	_, err = cat.RetireRefs(ctx, plan.Refs)
	s.must(err)
	teardown, err := cat.Marker(ctx, catalog.DutyTeardown, catalog.StreamID(deleted.ID))
	s.must(err)
	s.must(cat.Resolve(ctx, teardown.MarkerRef))
	if n, err := forgotten.Forget(ctx, cat, []catalog.Stream{deleted}, forgotten.Finished); n != 1 || err != nil {
		s.t.Fatalf("%d streams were forgotten: %v", n, err)
	}
}

func TestResumingAForgottenStream(t *testing.T) {
	t.Parallel()
	const path = "/v1/streams/s/rows"
	s := newSite(t, 1)
	s.append("s", "a", "b", "c")
	s.takeover(true)
	s.forget("s")
	resumeFails := func(code string) {
		t.Helper()
		if _, p := do(t, *s.routes.Load(), "GET", path+"?after=e1.t1.1", "", nil); p.Code != code {
			t.Errorf("a read: %+v, want %s", p, code)
		}
		if _, p, err := followed(t.Context(), s.owner.URL, path, url.Values{"after": {"e1.t1.1"}}, false); err != nil || p == nil || p.Code != code {
			t.Errorf("a follower: %+v, %v, want %s", p, err, code)
		}
	}
	resumeFails("deleted")
	waiting := mustFollow(t, s.owner.URL, path, nil)
	s.append("s", "d")
	mustNext(t, waiting, "d")
	resumeFails("deleted")
	wantPayloads(t, s, "GET", path, "d")
	s.flush()
	resumeFails("trimmed")
	wantPayloads(t, s, "GET", path, "d")
	wantPayloads(t, s, "GET", path+"?after=e1.t1.3", "d")
}

// A writer that was frozen while a stream was forgotten still has its rows on disk.
func TestWriterServesNoForgottenRows(t *testing.T) {
	t.Parallel()
	const path = "/v1/streams/s/rows"
	s := newSite(t, 1)
	s.append("s", "a", "b")
	s.append("other", "x")
	s.flush()
	s.forget("s")
	if _, p := do(t, *s.routes.Load(), "GET", path, "", nil); p.Code != "no-such-stream" {
		t.Errorf("a read: %+v", p)
	}
	wantPayloads(t, s, "GET", "/v1/shards/0/rows", "x")
	wantPayloads(t, s, "POST", "/v1/shards/0/consumers/c/pull", "x")
	waiting := mustFollow(t, s.owner.URL, path, nil)
	s.append("s", "c")
	mustNext(t, waiting, "c")
	s.routes.Store(new(s.withCursors()))
	for range 2 {
		wantPayloads(t, s, "GET", path, "c")
		wantPayloads(t, s, "GET", "/v1/shards/0/rows", "x c")
		wantPayloads(t, s, "POST", "/v1/streams/s/cursors/c/pull", "c")
		s.flush()
	}
}

// longGrace keeps a slow machine from pausing a follower for a whole read grace.
type longGrace struct{ *counting }

func (longGrace) Settings(context.Context) (catalog.Settings, error) {
	return catalog.Settings{ReadGrace: catalog.Margin{Seeded: true, Value: time.Hour}}, nil
}

func TestFollowerOutlivesItsForgottenStream(t *testing.T) {
	t.Parallel()
	const path = "/v1/streams/s/rows"
	s := newSite(t, 1)
	reader := httptest.NewServer(serverOf(setup{Reader: s.reader, Catalog: longGrace{s.cat}, Epoch: 1, Shards: 1, FollowPoll: sitePoll, Stopping: s.stop}).handler())
	t.Cleanup(reader.Close)
	sharing := "" // a name in the same group of the horizon, whose stream ends later
	for i := 0; sharing == "" || sha256.Sum256([]byte(sharing))[0] != sha256.Sum256([]byte("s"))[0]; i++ {
		sharing = fmt.Sprint("t", i)
	}
	followers := []*following{mustFollow(t, reader.URL, path, nil), mustFollow(t, s.owner.URL, path, nil)}
	for _, payload := range []string{"a", "b", "c"} {
		s.append("s", payload)
		s.append(sharing, "x")
		s.flush()
		for _, f := range followers {
			mustNext(t, f, payload)
		}
		s.forget(sharing)
		s.forget("s")
		for polls := s.cat.streams.Load(); payload == "a" && s.cat.streams.Load() < polls+3; { // it sees the stream absent
			time.Sleep(time.Millisecond)
		}
	}
}

// beforePlan calls a function before each plan.
type beforePlan struct {
	*counting
	call func()
}

func (c beforePlan) Plan(ctx context.Context, r catalog.PlanRequest) (catalog.Plan, error) {
	c.call()
	return c.counting.Plan(ctx, r)
}

// readerThatForgets returns the URL of a reader whose nth plan finds that a stream was just forgotten.
func (s *site) readerThatForgets(name string, nth int64) string {
	var plans atomic.Int64
	cat := beforePlan{s.cat, func() {
		if plans.Add(1) == nth {
			s.forget(name)
		}
	}}
	r, err := coldload.New(cat, s.classes, coldload.Config{})
	s.must(err)
	reader := httptest.NewServer(serverOf(setup{Reader: r, Catalog: cat, Epoch: 1, Shards: 1, FollowPoll: sitePoll, Stopping: s.stop}).handler())
	s.t.Cleanup(reader.Close)
	return reader.URL
}

func TestStreamForgottenAfterAFollowersPoll(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.append("s", "a")
	s.flush()
	waiting := mustFollow(t, s.readerThatForgets("s", 1), "/v1/streams/s/rows", nil)
	s.append("s", "b")
	s.flush()
	mustNext(t, waiting, "b")
}

func TestStreamForgottenWhileAFollowerChecksATrim(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.append("s", "a", "b", "c")
	s.flush()
	_, err := s.cat.TrimStream(t.Context(), "s", segment.Pos{Epoch: 1, Seq: 3})
	s.must(err)
	_, p, err := followed(t.Context(), s.readerThatForgets("s", 2), "/v1/streams/s/rows", url.Values{"after": {"e1.t1.1"}}, false)
	if err != nil || p == nil || p.Code != "trimmed" {
		t.Errorf("%+v, %v, want trimmed", p, err)
	}
}
