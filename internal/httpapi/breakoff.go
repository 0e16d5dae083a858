package httpapi

import (
	"bytes"
	"net/http"
	"time"
)

const (
	// errorLineGrace lets a client take the error line before the connection breaks. A browser's
	// fetch discards what its page has not read yet.
	errorLineGrace = 100 * time.Millisecond
	// proxyBufferBytes is the largest default buffer of nginx, which is one memory page.
	proxyBufferBytes = 64 << 10
)

// breakOff follows the error line of a response whose status was 200. It leaves the response
// unfinished, so that clients which do not parse the body fail too. It returns only to a caller in
// this process, which has no connection and does parse the body.
func breakOff(w http.ResponseWriter, r *http.Request) {
	if r.Context().Value(http.ServerContextKey) == nil {
		return
	}
	writeWithin(w, writeTime)
	if !r.ProtoAtLeast(1, 1) && w.Header().Get("X-Accel-Buffering") != "no" {
		// When an HTTP/1.0 upstream fails, nginx discards its last, partly filled buffer. White space
		// that does not scroll a terminal pushes the error line out of it.
		_, _ = w.Write(bytes.Repeat([]byte{'\r'}, proxyBufferBytes)) // the client may be gone
	}
	if http.NewResponseController(w).Flush() == nil {
		select {
		case <-r.Context().Done():
		case <-time.After(errorLineGrace):
		}
	}
	panic(http.ErrAbortHandler)
}
