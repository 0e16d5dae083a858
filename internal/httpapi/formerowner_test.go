package httpapi

import (
	"bufio"
	"context"
	"iter"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/localtier"
	"github.com/strandline/strandline/segment"
)

// A writer keeps a stopped log until its next epoch opens. A follow that begins there in the
// meantime must outlive the shard's next owner too.
func TestFollowAtFormerOwnerOutlivesTheNextOwner(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	s := a.site
	_, stream := nameOnShard("s", 0)
	move := func(from, to *peer, row string) {
		s.must(from.writer.Close(t.Context()))
		s.must(to.writer.Close(t.Context()))
		to.own(0)
		to.expect("POST "+stream+"/rows", row, http.StatusOK, `"rows":1`)
	}
	move(a, b, "one")

	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, a.URL+stream+"/rows?follow=true&limit=2", http.NoBody)
	s.must(err)
	resp, err := a.Client().Do(req)
	s.must(err)
	defer func() { s.must(resp.Body.Close()) }()
	lines := bufio.NewScanner(resp.Body)
	expect := func(payload string) {
		t.Helper()
		if !lines.Scan() || !strings.Contains(lines.Text(), `"payload":"`+payload+`"`) {
			t.Fatalf("got %q, %v; want the row %q", lines.Text(), lines.Err(), payload)
		}
	}
	expect("one")
	move(b, s.newPeer(1), "two")
	expect("two")
}

func TestUnforwardedReadAtFormerOwnerNamesTheOwner(t *testing.T) {
	t.Parallel()
	a, b := newPeerPair(t)
	s := a.site
	_, stream := nameOnShard("s", 0)
	a.expect("POST "+stream+"/rows", "one", http.StatusOK, `"last":1`)
	s.must(a.writer.Close(t.Context()))
	s.must(b.writer.Close(t.Context()))
	b.own(0)
	b.expect("POST "+stream+"/rows", "two", http.StatusOK, `"last":2`)
	r, w := httptest.NewRequestWithContext(t.Context(), http.MethodGet, stream+"/rows", http.NoBody), httptest.NewRecorder()
	r.Header.Set(forwardHeader, forwardOff)
	a.ServeHTTP(w, r)
	if w.Code != http.StatusConflict || w.Header().Get(ownerHeader) != b.URL {
		t.Errorf("%d %s with %v; want a refusal that names the owner of the local row", w.Code, w.Body, w.Header())
	}
}

// closedOnRead is a writer that loses its shard after a read has begun.
type closedOnRead struct{ broker.Writer }

func (closedOnRead) ReadBorrowed(context.Context, string, segment.Seq, segment.Seq) iter.Seq2[segment.Row, error] {
	return func(yield func(segment.Row, error) bool) { yield(segment.Row{}, localtier.ErrClosed) }
}

func TestReadFailsIfItsLogStopsWithUnpublishedRows(t *testing.T) {
	t.Parallel()
	a, _ := newPeerPair(t)
	_, stream := nameOnShard("s", 0)
	a.expect("POST "+stream+"/rows?ack=shared", "one", http.StatusOK, "")
	a.expect("POST "+stream+"/rows", "two", http.StatusOK, "")
	a.served.Broker.Serve(closedOnRead{a.writer}, a.site.topo)
	a.expect("GET "+stream+"/rows", "", http.StatusOK, `{"error":`)
	a.site.must(a.writer.Flush(t.Context()))
	r, w := httptest.NewRequestWithContext(t.Context(), http.MethodGet, stream+"/rows", http.NoBody), httptest.NewRecorder()
	a.ServeHTTP(w, r)
	if body := w.Body.String(); !strings.Contains(body, "two") || strings.Contains(body, "error") {
		t.Errorf("after the upload: %s", body)
	}
}
