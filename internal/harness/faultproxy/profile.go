package faultproxy

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"sync/atomic"
	"time"
)

// Profile is the latency and bandwidth of a remote store. It applies to every request,
// before any Fault. The zero value adds no delay and no limit.
type Profile struct {
	ReadDelay  time.Duration // added to GET and HEAD requests, listings included
	WriteDelay time.Duration // added to all other requests
	// BytesPerSecond limits each body, and so each HTTP/1.1 connection. Zero is unlimited.
	BytesPerSecond int64
	// Jitter adds an exponentially distributed delay whose mean is this fraction of the
	// fixed delay. With 0.2, the 99th percentile is about twice the fixed delay.
	Jitter float64
}

// S3Profile models S3 Standard within one region, without jitter. It does not model TLS,
// throttling or the duration of a server-side copy.
func S3Profile() Profile {
	return Profile{ReadDelay: 25 * time.Millisecond, WriteDelay: 50 * time.Millisecond, BytesPerSecond: 90e6}
}

// SetProfile sets the profile of the requests that arrive from now on.
func (p *Proxy) SetProfile(profile Profile) { p.profile.Store(&profile) }

func (p Profile) delay(method string) time.Duration {
	d := p.WriteDelay
	if method == http.MethodGet || method == http.MethodHead {
		d = p.ReadDelay
	}
	if p.Jitter > 0 {
		d += time.Duration(float64(d) * p.Jitter * rand.ExpFloat64())
	}
	return d
}

// shape waits for the profile's delay and routes both bodies through a link. It fails if
// the client disconnects or the proxy closes meanwhile.
func (x *exchange) shape() error {
	ctx, profile := x.r.Context(), x.p.profile.Load()
	// net/http inspects the type of its own request's body, so wrap the body of a copy.
	x.r = x.r.WithContext(ctx)
	x.r.Body = &linkReader{ReadCloser: x.r.Body, link: link{ctx: ctx, rate: profile.BytesPerSecond, total: &x.p.uploaded}}
	x.w = &linkWriter{ResponseWriter: x.w, link: link{ctx: ctx, rate: profile.BytesPerSecond, total: &x.p.downloaded}}
	return sleep(ctx, profile.delay(x.r.Method))
}

const (
	// minPause saves a timer per buffer: shorter waits accumulate until they reach it.
	minPause = 2 * time.Millisecond
	// maxCredit is how much lost time a link may catch up on. It covers scheduling delays
	// without granting a large burst to a peer that stalled.
	maxCredit = 20 * time.Millisecond
)

// link counts and paces the bytes of one body.
type link struct {
	ctx   context.Context
	rate  int64
	total *atomic.Int64
	due   time.Time // when the bytes so far have been transferred at the rate
}

func (l *link) transfer(n int) error {
	l.total.Add(int64(n))
	if l.rate <= 0 {
		return nil
	}
	now := time.Now()
	var backlog time.Duration
	if !l.due.IsZero() {
		backlog = max(l.due.Sub(now), -maxCredit)
	}
	backlog += time.Duration(n) * time.Second / time.Duration(l.rate)
	l.due = now.Add(backlog)
	if backlog < minPause {
		return nil
	}
	return sleep(l.ctx, backlog)
}

func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

type linkReader struct {
	io.ReadCloser
	link
	// ended makes EOF sticky. The upstream transport reads once more after the last byte,
	// and by then the response may have begun, which closes the body.
	ended bool
}

func (r *linkReader) Read(p []byte) (int, error) {
	if r.ended {
		return 0, io.EOF
	}
	n, err := r.ReadCloser.Read(p)
	r.ended = errors.Is(err, io.EOF)
	if err := r.transfer(n); err != nil {
		return 0, err
	}
	return n, err
}

type linkWriter struct {
	http.ResponseWriter
	link
}

func (w *linkWriter) Write(p []byte) (int, error) {
	if err := w.transfer(len(p)); err != nil {
		return 0, err
	}
	return w.ResponseWriter.Write(p)
}

// Unwrap lets http.ResponseController flush and hijack the connection.
func (w *linkWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
