package httpapi

import (
	"bytes"
	"errors"
	"iter"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	sdk "github.com/strandline/strandline/client"
	"github.com/strandline/strandline/segment"
)

// clientOf serves h and returns a client of it.
func clientOf(t *testing.T, cfg sdk.Config, h http.HandlerFunc) *sdk.Client {
	t.Helper()
	srv := httptest.NewServer(h)
	t.Cleanup(srv.Close)
	cfg.URL, cfg.HTTP = srv.URL, srv.Client()
	c, err := sdk.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func (s *site) serveWriter(w http.ResponseWriter, r *http.Request) {
	(*s.routes.Load()).ServeHTTP(w, r)
}

func countItems[T any](items iter.Seq2[T, error]) (n int, _ error) {
	for _, err := range items {
		if err != nil {
			return n, err
		}
		n++
	}
	return n, nil
}

func TestTruncatedResponsesAreResumedOrFail(t *testing.T) {
	s, ctx := newSite(t, 1), t.Context()
	s.append("a", "1", "2", "3")
	s.append("b", "4")
	s.flush()
	// truncating is a proxy that ends its first responses cleanly after so many lines.
	truncating := func(responses int64, lines int) http.HandlerFunc {
		var seen atomic.Int64
		return func(w http.ResponseWriter, r *http.Request) {
			rec := httptest.NewRecorder()
			s.serveWriter(rec, r)
			maps.Copy(w.Header(), rec.Header())
			body := bytes.SplitAfter(rec.Body.Bytes(), []byte("\n"))
			if seen.Add(1) <= responses {
				body = body[:lines]
			}
			_, _ = w.Write(bytes.Join(body, nil)) // the client checks what arrives
		}
	}
	oldServer := func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del(endMarkerHeader)
		s.serveWriter(w, r)
	}
	for name, x := range map[string]struct {
		want int
		read func(*sdk.Client) (int, error)
	}{
		"stream": {3, func(c *sdk.Client) (int, error) { return countItems(c.Rows(ctx, "a", sdk.ReadOptions{})) }},
		"follow": {3, func(c *sdk.Client) (int, error) {
			return countItems(c.Rows(ctx, "a", sdk.ReadOptions{Follow: true, Limit: 3}))
		}},
		"shard": {4, func(c *sdk.Client) (int, error) {
			return countItems(c.ShardRows(ctx, segment.Chain{}, sdk.ReadOptions{}))
		}},
		"pull": {4, func(c *sdk.Client) (int, error) { return countItems(c.Pull(ctx, segment.Chain{}, "c", 0)) }},
		"list": {2, func(c *sdk.Client) (int, error) { return countItems(c.Streams(ctx, "")) }},
	} {
		for i, h := range []http.HandlerFunc{truncating(1, 1), truncating(1, x.want), oldServer} {
			if n, err := x.read(clientOf(t, sdk.Config{}, h)); n != x.want || err != nil {
				t.Errorf("%s, server %d: %d items, want %d: %v", name, i, n, x.want, err)
			}
		}
		if _, err := x.read(clientOf(t, sdk.Config{Patience: -1}, truncating(100, 0))); !errors.Is(err, sdk.ErrCut) {
			t.Errorf("%s: got %v, want ErrCut", name, err)
		}
	}
}

func TestEndMarkerOnlyOnRequest(t *testing.T) {
	s := newSite(t, 1)
	s.append("a", "1")
	for _, x := range []struct{ query, accept, end string }{
		{"", ndjsonType, endLine},
		{"after=1", ndjsonType, endLine},
		{"follow=true&limit=1", ndjsonType, endLine},
		{"follow=true&limit=1", eventsType, "event: end\ndata: " + endLine + "\n"},
	} {
		s.flush()
		r := httptest.NewRequest(http.MethodGet, "/v1/streams/a/rows?"+x.query, nil)
		r.Header.Set("Accept", x.accept)
		plain, marked := httptest.NewRecorder(), httptest.NewRecorder()
		s.serveWriter(plain, r)
		r.Header.Set(endMarkerHeader, "true")
		s.serveWriter(marked, r)
		if strings.Contains(plain.Body.String(), endLine) || marked.Body.String() != plain.Body.String()+x.end {
			t.Errorf("%+v: %q without the header, %q with it", x, plain.Body, marked.Body)
		}
	}
}
