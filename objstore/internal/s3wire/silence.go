package s3wire

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync"
	"time"

	"github.com/strandline/strandline/objstore"
)

// The end of an upload leaves the kernel's buffer without visible progress, so it gets extra time.
const (
	socketBuffer    = 4 << 20
	socketDrainTime = 2 * time.Second
)

// smallBodyBytes is what net/http takes from a body in one read, so watching such a body shows no
// progress. A wrapper would also make net/http send the headers in a packet of their own.
const smallBodyBytes = 32 << 10

// suspectSilence is the wait after which a failed request closes the idle connections. A caller whose
// deadline is below the silence limit, like a writer's probe, would otherwise fail once on each of them.
const suspectSilence = 2 * time.Second

var errSilent = errors.New("the store stopped responding, so the connection was closed")

// send abandons a request that makes no progress, provided that the caller will retry it. It records
// in ex whether the request got a connection. Both use one trace, because httptrace joins two by reflection.
func (t *Transport) send(ex *Exchange, req *http.Request) (*http.Response, error) {
	op := ex.Op
	worksSilently := op == objstore.OpCopyPart || op == objstore.OpComplete
	if worksSilently || !objstore.RetryExpected(req.Context()) {
		return t.http.RoundTrip(req.WithContext(onConnection(req.Context(), ex.gotConn)))
	}
	ctx, cancel := context.WithCancelCause(req.Context())
	buffered := min(max(req.ContentLength, 0), socketBuffer)
	w := &silenceWatch{transport: t, op: op, cancel: cancel, extra: socketDrainTime * time.Duration(buffered) / socketBuffer}
	// Waiting for a free connection does not count, and dialling has its own limit.
	req = req.WithContext(onConnection(ctx, func() {
		ex.gotConn()
		w.start()
	}))
	hasBody := req.Body != nil && req.Body != http.NoBody
	isSmall := req.ContentLength > 0 && req.ContentLength <= smallBodyBytes
	if hasBody && !isSmall {
		req.Body = watchedUpload{req.Body, w}
	}
	resp, err := t.http.RoundTrip(req)
	if err != nil && w.waited() >= suspectSilence {
		t.http.CloseIdleConnections()
	}
	w.stop()
	if err != nil || resp.Body == http.NoBody {
		cancel(nil)
		return resp, err
	}
	resp.Body = watchedDownload{resp.Body, w}
	return resp, nil
}

func onConnection(ctx context.Context, call func()) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { call() }})
}

// silenceWatch times the waits of one request.
type silenceWatch struct {
	transport *Transport
	op        objstore.Op
	cancel    context.CancelCauseFunc
	extra     time.Duration

	mu    sync.Mutex
	timer *time.Timer
	limit time.Duration
	since time.Time // zero unless the request is waiting
}

func (w *silenceWatch) start() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil {
		w.limit = w.transport.silence.of(w.op)
		w.timer = time.AfterFunc(w.limit+w.extra, w.expire)
	}
	w.beginWait()
}

func (w *silenceWatch) progress() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.endWait() {
		w.beginWait()
	}
}

func (w *silenceWatch) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.endWait()
}

// waited returns the length of the current wait, or 0.
func (w *silenceWatch) waited() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.since.IsZero() {
		return 0
	}
	return time.Since(w.since)
}

// beginWait needs w.mu.
func (w *silenceWatch) beginWait() {
	w.since = time.Now()
	w.timer.Reset(w.limit + w.extra)
}

// endWait needs w.mu. It reports whether the request was waiting.
func (w *silenceWatch) endWait() bool {
	if w.since.IsZero() {
		return false
	}
	w.timer.Stop()
	// A wait beyond the limit means that this process was suspended, not that the store was slow.
	w.transport.silence.observe(w.op, min(time.Since(w.since)-w.extra, w.limit))
	w.since = time.Time{}
	return true
}

// expire first closes the idle connections, which may be silent too, so that the retry gets none of them.
func (w *silenceWatch) expire() {
	w.transport.http.CloseIdleConnections()
	w.cancel(errSilent)
}

// watchedUpload is read whenever the connection has accepted the previous bytes.
type watchedUpload struct {
	io.ReadCloser
	watch *silenceWatch
}

func (b watchedUpload) Read(p []byte) (int, error) {
	b.watch.progress()
	return b.ReadCloser.Read(p)
}

// watchedDownload does not count the time that its reader spends between reads.
type watchedDownload struct {
	io.ReadCloser
	watch *silenceWatch
}

func (b watchedDownload) Read(p []byte) (int, error) {
	b.watch.start()
	defer b.watch.stop()
	return b.ReadCloser.Read(p)
}

func (b watchedDownload) Close() error {
	defer b.watch.cancel(nil)
	return b.ReadCloser.Close()
}
