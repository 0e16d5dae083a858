package gcsstore

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/strandline/strandline/internal/base/wakeup"
	"github.com/strandline/strandline/objstore"
)

// rewriteInterval is Google's limit for writes to one object name.
const rewriteInterval = time.Second

// rewriteLimit keeps a driver from replacing its own write too soon. Google reports conflicts
// between processes with a 429.
type rewriteLimit struct {
	interval time.Duration

	mu sync.Mutex
	// Writes move from recent to older and are then dropped, at most once per interval.
	recent, older map[string]lastWrite
	moved         time.Time
}

type lastWrite struct {
	etag string
	at   time.Time
}

func (l *rewriteLimit) record(written objstore.Info) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Sub(l.moved) >= l.interval {
		l.recent, l.older, l.moved = map[string]lastWrite{}, l.recent, now
	}
	l.recent[written.Key] = lastWrite{written.ETag, now}
}

// remaining is how long a write must wait. One whose condition rules out the last write need not.
func (l *rewriteLimit) remaining(key string, opts objstore.PutOptions) time.Duration {
	if opts.IfNoneMatch {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	last := cmp.Or(l.recent[key], l.older[key])
	if opts.IfMatch != "" && opts.IfMatch != last.etag {
		return 0
	}
	return time.Until(last.at.Add(l.interval))
}

// admit reports an early write as throttled if the caller will retry, and otherwise delays it.
// Always delaying would hide the limit from callers that then spread their writes over several keys.
func (l *rewriteLimit) admit(ctx context.Context, c call, opts objstore.PutOptions) error {
	wait := l.remaining(c.key, opts)
	if wait <= 0 {
		return nil
	}
	if !objstore.RetryExpected(ctx) && wakeup.Sleep(ctx, wait) == nil {
		return nil
	}
	failure := c.fail(objstore.ErrUnavailable, errors.New("not sent, because Google Cloud Storage allows one write per second to a key: try again"))
	failure.Throttled, failure.RetryAfter = true, wait
	return failure
}

// delayRetry makes the retry of a throttled request wait until the limit has passed.
func (l *rewriteLimit) delayRetry(err error) error {
	var failure *objstore.Error
	if errors.As(err, &failure) && failure.Throttled {
		failure.RetryAfter = max(failure.RetryAfter, l.interval)
	}
	return err
}
