package gcsstore

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/s3wire"
)

const (
	// refreshAhead is below the four minutes before expiry at which a metadata server has a new token.
	refreshAhead = 3 * time.Minute
	// refreshPause separates attempts to replace a token that is still valid.
	refreshPause = 10 * time.Second
)

// tokenCache replaces the access token in the background, so requests wait only if it has expired.
type tokenCache struct {
	fetch fetchToken

	mu      sync.Mutex
	current *accessToken
	pending *tokenFetch
	fetched time.Time // when the last fetch ended
}

type accessToken struct {
	value    string
	expires  time.Time   // zero: never
	accepted atomic.Bool // by the store, at least once
}

func (t *accessToken) validFor(d time.Duration) bool {
	return t != nil && (t.expires.IsZero() || time.Until(t.expires) > d)
}

// tokenFetch has a token or a failure once done is closed.
type tokenFetch struct {
	done    chan struct{}
	token   *accessToken
	failure *s3wire.SourceError
}

func newTokenCache(fetch fetchToken) *tokenCache { return &tokenCache{fetch: fetch} }

func (t *tokenCache) get(ctx context.Context, c call) (*accessToken, error) {
	token, pending := t.validOrPending()
	if token != nil {
		return token, nil
	}
	select {
	case <-pending.done:
	case <-ctx.Done():
		return nil, c.fail(objstore.ErrUnavailable, fmt.Errorf("waiting for an access token: %w", context.Cause(ctx)))
	}
	if pending.failure != nil {
		return nil, c.fail(pending.failure.Kind, pending.failure)
	}
	return pending.token, nil
}

func (t *tokenCache) validOrPending() (*accessToken, *tokenFetch) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.current.validFor(0) {
		return nil, t.startFetch()
	}
	if !t.current.validFor(refreshAhead) && time.Since(t.fetched) >= refreshPause {
		t.startFetch()
	}
	return t.current, nil
}

// startFetch needs t.mu. The fetch may outlive its callers, because package oauth2 cannot cancel
// most of its requests; it ends by its own timeouts.
func (t *tokenCache) startFetch() *tokenFetch {
	if t.pending == nil {
		t.pending = &tokenFetch{done: make(chan struct{})}
		go t.run(t.pending)
	}
	return t.pending
}

func (t *tokenCache) run(f *tokenFetch) {
	defer close(f.done)
	ctx, cancel := context.WithTimeout(context.Background(), s3wire.SourceTimeout)
	defer cancel()
	token, failure := t.fetch(ctx)

	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending, t.fetched, f.failure = nil, time.Now(), failure
	if failure == nil {
		f.token = &accessToken{value: token.AccessToken, expires: token.Expiry}
		t.current = f.token
	}
}

// discard makes the next request fetch a new token, unless the rejected one was already replaced.
func (t *tokenCache) discard(rejected *accessToken) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == rejected {
		t.current = nil
	}
}
