package httpapi

import (
	"bytes"
	"compress/flate"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/strandline/strandline/internal/broker"
	"github.com/strandline/strandline/internal/export/exportsource"
)

// endlessDocument is a JSON document that never ends. It notes how far the budget lags behind its reader.
type endlessDocument struct {
	bodies          *Bodies
	read, uncharged int64
}

func (d *endlessDocument) Read(p []byte) (int, error) {
	d.uncharged = max(d.uncharged, d.read-d.bodies.free.Used())
	for i := range p {
		p[i] = ' '
	}
	if d.read == 0 {
		p[0] = '{'
	}
	d.read += int64(len(p))
	if d.read > 2*maxEraseBodyBytes {
		return 0, errors.New("the route has no limit")
	}
	return len(p), nil
}

// budgetedPeer has every route that takes a body.
func budgetedPeer(t *testing.T) (*server, http.Handler) {
	p, _ := newPeerPair(t)
	s := p.served
	s.Bodies = newBodies(4 << 20)
	s.Bodies.most = 8 << 20
	s.Export = func(context.Context, *broker.Session, []byte, func([]byte) error) error { return nil }
	s.Logs = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			s.fail(w, r, err)
		}
	})
	return s, s.handler()
}

var wildcard = regexp.MustCompile(`\{\w+\}`)

func requestFor(t *testing.T, r *route, body io.Reader, length int64) *http.Request {
	target := wildcard.ReplaceAllString(r.Pattern, "0")
	if strings.HasPrefix(r.Pattern, prefixCursorPattern) {
		target += "?prefix=p"
	}
	req := httptest.NewRequestWithContext(t.Context(), r.Method, target, body)
	req.ContentLength = length
	if !r.body.appends {
		req.Header.Set("Content-Type", jsonType)
	}
	return req
}

func TestEveryRouteChargesItsBody(t *testing.T) {
	t.Parallel()
	s, h := budgetedPeer(t)
	large := 0
	for _, r := range s.table() {
		if r.off {
			continue
		}
		for _, length := range []int64{-1, maxEraseBodyBytes + 1} {
			body, w := &endlessDocument{bodies: s.Bodies}, httptest.NewRecorder()
			h.ServeHTTP(w, requestFor(t, &r, body, length))
			if length > 0 && body.read > 0 {
				t.Errorf("%s read %d bytes of a body that is announced as too large", r, body.read)
			}
			if body.read > freeBytes {
				large++
				if w.Code != http.StatusRequestEntityTooLarge {
					t.Errorf("%s: %d %s", r, w.Code, w.Body)
				}
			}
			// The pool counts one request for at most its size, and an append has its own limit.
			if exceedsPool := body.read > s.Bodies.free.Size; body.uncharged > freeBytes && (!exceedsPool || !r.body.appends) {
				t.Errorf("%s read %d bytes, of which %d were not charged", r, body.read, body.uncharged)
			}
			if used := s.Bodies.free.Used(); used != 0 {
				t.Fatalf("%s left %d bytes charged", r, used)
			}
		}
	}
	if large < 7 {
		t.Errorf("only %d routes read a large body", large)
	}
}

func TestFullBudgetRefusesAllButSmallDocuments(t *testing.T) {
	t.Parallel()
	s, h := budgetedPeer(t)
	s.Bodies.free = poolWithFree(0)
	for _, r := range s.table() {
		if r.off {
			continue
		}
		body, w := &endlessDocument{bodies: s.Bodies}, httptest.NewRecorder()
		h.ServeHTTP(w, requestFor(t, &r, body, -1))
		if body.read > 4*freeBytes {
			t.Errorf("%s read %d bytes", r, body.read)
		}
		if r.body.limit > freeBytes && body.read > smallBodyBytes && w.Code != http.StatusServiceUnavailable {
			t.Errorf("%s: %d %s", r, w.Code, w.Body)
		}
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/purges", strings.NewReader(`{"streams": ["s"]}`)))
	if w.Code != http.StatusOK {
		t.Errorf("a small document: %d %s", w.Code, w.Body)
	}
}

func TestShortValuesCountForTheirMemory(t *testing.T) {
	t.Parallel()
	_, h := budgetedPeer(t)
	// The body has 1 MB, and its decoded values take many times that.
	body := `{"streams": [` + strings.Repeat(`"",`, 300_000) + `""]}`
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/purges", strings.NewReader(body)))
	if w.Code != http.StatusRequestEntityTooLarge || !strings.Contains(w.Body.String(), "--memory-limit") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

func TestErasureChargesItsMatcher(t *testing.T) {
	t.Parallel()
	s, h := budgetedPeer(t)
	body := `{"prefix": "", "dry_run": true, "contains": [` + strings.Repeat(`"ada@example.com",`, 20_000) + `"x1"]}`
	s.Bodies.most = documentCost([]byte(body)) + 1<<20
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/erasures", strings.NewReader(body)))
	if w.Code != http.StatusRequestEntityTooLarge {
		t.Errorf("%d %.300s", w.Code, w.Body)
	}
}

func TestEventsOfTooManyStreamsAreRefused(t *testing.T) {
	t.Parallel()
	s, h := budgetedPeer(t)
	var body strings.Builder
	for i := range s.Bodies.most/broker.AppendOverhead + 1 {
		fmt.Fprintf(&body, `{"k":"e%d"}`+"\n", i)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/rows?key_field=k", strings.NewReader(body.String())))
	if w.Code != http.StatusRequestEntityTooLarge {
		t.Errorf("%d %.300s", w.Code, w.Body)
	}
}

func TestExportChargesItsDecompressedCursor(t *testing.T) {
	t.Parallel()
	s, h := budgetedPeer(t)
	s.ExportBytes = exportsource.TableBytes
	var table bytes.Buffer
	z, err := flate.NewWriter(&table, flate.BestSpeed)
	if err != nil {
		t.Fatal(err)
	}
	_, err = z.Write(make([]byte, s.Bodies.most))
	if err := errors.Join(err, z.Close()); err != nil {
		t.Fatal(err)
	}
	body := `{"cursor": {"chains": [{"packed": "` + base64.StdEncoding.EncodeToString(table.Bytes()) + `"}]}}`
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, exportsPattern, strings.NewReader(body)))
	if w.Code != http.StatusRequestEntityTooLarge {
		t.Errorf("%d %.300s", w.Code, w.Body)
	}
}
