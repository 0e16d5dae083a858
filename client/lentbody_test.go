package client

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/strandline/strandline/segment"
)

// earlyResponder loses its first response, and leaves each request's own body unread.
type earlyResponder struct {
	copies [][]byte
	unread []io.Reader
}

func (e *earlyResponder) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method != http.MethodPost {
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}, nil
	}
	again, err := r.GetBody()
	if err != nil {
		return nil, err
	}
	sent, err := io.ReadAll(again)
	if err != nil {
		return nil, err
	}
	e.copies, e.unread = append(e.copies, sent), append(e.unread, r.Body)
	if len(e.copies) == 1 {
		return nil, io.ErrUnexpectedEOF
	}
	const stored = `{"stream":"s","epoch":1,"term":1,"first":1,"last":1,"rows":1}`
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(stored))}, nil
}

func TestLateRequestNeverSendsAnotherAppendsRows(t *testing.T) {
	transport := new(earlyResponder)
	c, err := New(Config{URL: "http://127.0.0.1:1", Encoding: Identity, HTTP: &http.Client{Transport: transport}})
	if err != nil {
		t.Fatal(err)
	}
	payload := func(letter byte) []byte { return bytes.Repeat([]byte{letter}, minLentBytes) }
	for _, letter := range []byte("ab") {
		if _, err := c.Append(t.Context(), "s", []segment.Row{{Payload: payload(letter)}}, AppendOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	for i, letter := range []byte("aab") {
		if !bytes.Equal(transport.copies[i], append(payload(letter), '\n')) {
			t.Errorf("attempt %d sent %.10q, want a row of %c", i, transport.copies[i], letter)
		}
		if late, err := io.ReadAll(transport.unread[i]); len(late) > 0 || !errors.Is(err, http.ErrBodyReadAfterClose) {
			t.Errorf("attempt %d read %.10q after its call ended: %v", i, late, err)
		}
	}
}
