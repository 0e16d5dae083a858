package httpapi

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
)

// InProcess is an http.RoundTripper that calls a handler without a socket. The client reads while the handler still writes.
type InProcess struct {
	Handler http.Handler
	// Shutdown, if set, interrupts all requests when it ends.
	Shutdown context.Context
}

// RoundTrip returns once the handler has sent its header. Closing the body cancels the handler.
func (t InProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancel(r.Context())
	served := r.WithContext(ctx)
	if served.Body == nil {
		served.Body = http.NoBody
	}
	pr, pw := io.Pipe()
	w := &answer{header: http.Header{}, body: pw, begun: make(chan struct{})}
	// Closing a pipe cannot fail, and its reader sees only the first close.
	stop := context.AfterFunc(ctx, func() { _ = pw.CloseWithError(context.Cause(ctx)) })
	go func() {
		defer stop()
		if t.Shutdown != nil {
			defer context.AfterFunc(t.Shutdown, cancel)()
		}
		err := t.serve(w, served)
		w.WriteHeader(http.StatusOK)
		_ = pw.CloseWithError(cmp.Or(err, context.Cause(ctx)))
	}()
	<-w.begun
	return &http.Response{
		StatusCode: w.code, Status: http.StatusText(w.code), Header: w.sent, Request: r,
		Body: responseBody{pr, cancel}, ContentLength: -1, ProtoMajor: 1, ProtoMinor: 1,
	}, nil
}

// serve turns http.ErrAbortHandler into a truncated response, as a server does.
func (t InProcess) serve(w http.ResponseWriter, r *http.Request) (err error) {
	defer func() {
		if p := recover(); p != nil {
			if cause, _ := p.(error); !errors.Is(cause, http.ErrAbortHandler) {
				panic(p)
			}
			err = io.ErrUnexpectedEOF
		}
	}()
	t.Handler.ServeHTTP(w, r)
	return r.Body.Close()
}

type responseBody struct {
	*io.PipeReader

	cancel context.CancelFunc
}

func (b responseBody) Close() error {
	b.cancel()
	return b.PipeReader.Close()
}

// answer is the writing end: its handler waits for whoever reads.
type answer struct {
	header, sent http.Header
	code         int
	body         *io.PipeWriter
	once         sync.Once
	begun        chan struct{}
}

func (w *answer) Header() http.Header { return w.header }
func (w *answer) Flush()              { w.WriteHeader(http.StatusOK) }

func (w *answer) WriteHeader(code int) {
	w.once.Do(func() {
		w.code, w.sent = code, w.header.Clone()
		close(w.begun)
	})
}

func (w *answer) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.body.Write(b)
}
