package client

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

const messageAndEnd = "k\x00\x00\x00\x00m\x00\x00\x00\x02abz\x00\x00\x00\x00"

func lastExportError(t *testing.T, silence time.Duration, serve http.HandlerFunc) (last error) {
	server := httptest.NewServer(serve)
	defer server.Close()
	c, err := New(Config{URL: server.URL, Silence: silence})
	if err != nil {
		t.Fatal(err)
	}
	for _, err := range c.Export(t.Context(), nil) {
		last = err
	}
	return last
}

func TestExportNeedsItsEndFrame(t *testing.T) {
	for length := range len(messageAndEnd) + 1 {
		want := ErrCut
		if length == len(messageAndEnd) {
			want = nil
		}
		// A proxy can pass an interrupted response on as complete.
		err := lastExportError(t, 0, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, messageAndEnd[:length]) })
		if !errors.Is(err, want) {
			t.Errorf("after %d bytes: got %v, want %v", length, err, want)
		}
	}
}

func TestExportLeavesASilentServer(t *testing.T) {
	err := lastExportError(t, 10*time.Millisecond, func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	if !errors.Is(err, errExportSilent) {
		t.Errorf("got %v, want %v", err, errExportSilent)
	}
}

func FuzzExportFrame(f *testing.F) {
	f.Add([]byte(messageAndEnd[frameHeaderBytes:]))
	f.Add([]byte("<html>"))
	f.Fuzz(func(t *testing.T, data []byte) {
		var content bytes.Buffer
		if _, err := readFrame(bytes.NewReader(data), &content); err == nil && !bytes.HasPrefix(data[frameHeaderBytes:], content.Bytes()) {
			t.Errorf("%q has no frame %q", data, content.Bytes())
		}
	})
}
