package httpapi

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/streams/streamops"
	"github.com/strandline/strandline/segment"
)

// withCursors makes the site's writer serve cursors.
func (s *site) withCursors() http.Handler {
	return handlerOf(setup{
		Writer: s.writer, Reader: s.reader, Catalog: s.cat, Trimmer: s.cat, Streams: streamops.New(s.cat, s.classes, s.reader),
		Epoch: s.topo.Epoch, Shards: s.topo.Shards, Stopping: s.stop,
	})
}

func postTo(h http.Handler, target, body string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodPost, target, strings.NewReader(body)))
	return w
}

// inVirtualTime runs a test on a site without listeners. It must not be parallel; see segment.KeepCoders.
func inVirtualTime(t *testing.T, test func(*testing.T, *site, http.Handler)) {
	synctest.Test(t, func(t *testing.T) {
		s := newStorage(t, 1)
		s.open(false)
		defer func() { s.must(s.writer.Close(t.Context())) }()
		test(t, s, s.withCursors())
	})
}

func TestPullWaitsForARow(t *testing.T) {
	for name, path := range map[string]string{"cursor": "/v1/streams/s/cursors/c", "consumer": "/v1/shards/0/consumers/c"} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, s *site, h http.Handler) {
				for i := 1; i <= 2; i++ { // the stream does not exist the first time
					pulled := make(chan *httptest.ResponseRecorder)
					go func() { pulled <- postTo(h, path+"/pull?wait=30s", "") }()
					time.Sleep(5 * time.Second)
					queries := s.cat.streams.Load() + s.cat.plans.Load()
					time.Sleep(20 * time.Second)
					if n := s.cat.streams.Load() + s.cat.plans.Load() - queries; n != 0 {
						t.Errorf("%d catalog queries while waiting", n)
					}
					res, began := s.append("s", fmt.Sprint("row ", i)), time.Now()
					w := <-pulled
					if got, p := seqs(t, w.Body); w.Code != http.StatusOK || p != nil || len(got) != 1 || time.Since(began) > 100*time.Millisecond {
						t.Fatalf("after %v of virtual time: %d, rows %v, %+v", time.Since(began), w.Code, got, p)
					}
					if w := postTo(h, path+"/ack", fmt.Sprintf(`{"token":%q}`, res.Token(res.Last))); w.Code != http.StatusOK {
						t.Fatal(w.Body)
					}
				}
				began := time.Now()
				if w := postTo(h, path+"/pull?wait=30s", ""); w.Code != http.StatusOK || w.Body.Len() != 0 || time.Since(began) != 30*time.Second {
					t.Errorf("after %v of virtual time: %d %s", time.Since(began), w.Code, w.Body)
				}
				time.AfterFunc(time.Second, func() { close(s.stop) })
				if w := postTo(h, path+"/pull?wait=30s", ""); w.Code != http.StatusOK || time.Since(began) != 31*time.Second {
					t.Errorf("a stopping server responded after %v of virtual time: %d %s", time.Since(began), w.Code, w.Body)
				}
				for _, wait := range []string{"", "30", "-1s", "61s"} {
					if w := postTo(h, path+"/pull?wait="+wait, ""); w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "wait") {
						t.Errorf("wait=%s: %d %s", wait, w.Code, w.Body)
					}
				}
			})
		})
	}
}

func TestPullWithoutAnOwnerWaitsForPublishedRows(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *site, _ http.Handler) {
		h := handlerOf(setup{Reader: s.reader, Catalog: s.cat, Trimmer: s.cat, Streams: streamops.New(s.cat, s.classes, s.reader), Epoch: 1, Shards: 1})
		time.AfterFunc(10*time.Second, func() { s.append("s", "row 1"); s.flush() })
		if got, p := seqs(t, postTo(h, "/v1/streams/s/cursors/c/pull?wait=30s", "").Body); len(got) != 1 || p != nil {
			t.Errorf("rows %v, %+v", got, p)
		}
	})
}

func TestCursorsShareOneDownload(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.append("s", "row 1")
	s.flush()
	pullAll := func(h http.Handler) int64 {
		before := s.gets()
		var pulls sync.WaitGroup
		for i := range 100 {
			pulls.Go(func() {
				if w := postTo(h, fmt.Sprintf("/v1/streams/s/cursors/c%d/pull", i), ""); !strings.Contains(w.Body.String(), "row 1") {
					t.Errorf("%d %s", w.Code, w.Body)
				}
			})
		}
		pulls.Wait()
		return s.gets() - before
	}
	if n := pullAll(s.withCursors()); n != 0 {
		t.Errorf("%d GETs for a row on the owner's disk", n)
	}
	s.takeover(true)
	h := s.withCursors()
	if n := pullAll(h); n != 1 {
		t.Errorf("%d GETs for a row that is only in the bucket, want 1", n)
	}
	_, err := s.cat.DeleteStream(t.Context(), "s")
	s.must(err)
	if w := postTo(h, "/v1/streams/s/cursors/c1/pull", ""); w.Code != http.StatusGone {
		t.Errorf("after a delete: %d %s", w.Code, w.Body)
	}
}

func TestOwnerReadsPublishedRowsFromItsDisk(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *site, _ http.Handler) {
		const path = "/v1/streams/s/rows"
		s.append("s", "old")
		s.takeover(true)
		_, err := s.writer.CreateConsumer(t.Context(), 0, "holds the segments", 1)
		s.must(err)
		want := "old"
		for i := range 10 {
			s.append("other", "x")
			s.append("s", fmt.Sprint(i))
			s.flush()
			want += fmt.Sprint(" ", i)
			before := s.gets()
			wantPayloads(t, s, "GET", path, want)
			wantPayloads(t, s, "GET", path+"?from=2", want[len("old "):])
			if n := s.gets() - before; n != 1 {
				t.Fatalf("%d GETs, want 1 for the row that is not on the disk", n)
			}
		}
		_, err = s.cat.TrimStream(t.Context(), "s", segment.Pos{Epoch: 1, Seq: 19})
		s.must(err)
		wantPayloads(t, s, "GET", path, "8 9")
		if _, p := do(t, *s.routes.Load(), "GET", path+"?from=17", "", nil); p.Code != "trimmed" {
			t.Errorf("a read of trimmed rows that are still on the disk: %+v", p)
		}
		_, err = s.cat.DeleteStream(t.Context(), "s")
		s.must(err)
		if _, p := do(t, *s.routes.Load(), "GET", path, "", nil); p.Code != "deleted" {
			t.Errorf("a read of deleted rows that are still on the disk: %+v", p)
		}
	})
}
