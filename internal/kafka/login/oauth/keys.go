package oauth

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/strandline/strandline/internal/base/wakeup"
)

const (
	// refreshInterval bounds how long a key works after the issuer removes it.
	refreshInterval = time.Minute
	// retryInterval is the time between background fetches during an outage.
	retryInterval = 5 * time.Second
	// fetchPause follows every fetch, so that bad tokens cannot flood the issuer.
	fetchPause = time.Second
	// maxKeyWait is shorter than the ten seconds that clients allow for connecting.
	maxKeyWait = 5 * time.Second
)

// algorithms leaves out "none" and HMAC, which need no private key.
func algorithms() []jose.SignatureAlgorithm {
	return []jose.SignatureAlgorithm{
		jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512,
		jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
	}
}

type keySet []jose.JSONWebKey

func (s keySet) verify(token *jose.JSONWebSignature) ([]byte, error) {
	header := token.Signatures[0].Header
	for _, key := range s {
		idMatches := header.KeyID == "" || header.KeyID == key.KeyID
		algorithmMatches := key.Algorithm == "" || key.Algorithm == header.Algorithm
		if !idMatches || !algorithmMatches {
			continue
		}
		if payload, err := token.Verify(key); err == nil {
			return payload, nil
		}
	}
	return nil, errSignature
}

// keyCache holds the issuer's keys. Unlike oidc.RemoteKeySet, it limits the rate
// of fetches and notices removed keys. Only run stores to its fields.
type keyCache struct {
	fetch   func(context.Context) (keySet, error)
	logger  *slog.Logger
	current atomic.Pointer[keySet]
	next    atomic.Pointer[refresh] // has not started yet
}

// refresh is one fetch, shared by all the logins that wait for it.
type refresh struct {
	wanted chan struct{}
	done   chan struct{}
	err    error // set before done is closed
}

func newRefresh() *refresh {
	return &refresh{wanted: make(chan struct{}, 1), done: make(chan struct{})}
}

func newKeyCache(fetch func(context.Context) (keySet, error), logger *slog.Logger) *keyCache {
	c := &keyCache{fetch: fetch, logger: logger}
	c.current.Store(&keySet{})
	c.next.Store(newRefresh())
	return c
}

// verify returns a token's payload. Clients treat a refusal as fatal, so it
// refuses a signature only after a fetch that started after the token arrived.
func (c *keyCache) verify(ctx context.Context, raw string) ([]byte, error) {
	token, err := jose.ParseSignedCompact(raw, algorithms())
	if err != nil {
		return nil, errMalformed
	}
	next := c.next.Load()
	if payload, err := c.current.Load().verify(token); err == nil {
		return payload, nil
	}
	refreshed := next.await(ctx)
	payload, err := c.current.Load().verify(token)
	if err != nil && !refreshed {
		return nil, ErrUnavailable
	}
	return payload, err
}

// await requests the refresh, and reports whether it succeeded in time.
func (r *refresh) await(ctx context.Context) bool {
	select {
	case r.wanted <- struct{}{}:
	default:
	}
	ctx, cancel := context.WithTimeout(ctx, maxKeyWait)
	defer cancel()
	select {
	case <-r.done:
		return r.err == nil
	case <-ctx.Done():
		return false
	}
}

func (c *keyCache) run(ctx context.Context) {
	pause := func(last wakeup.Outcome) time.Duration {
		if last.Err != nil {
			return retryInterval
		}
		return refreshInterval
	}
	var lastWarning time.Time // zero while fetches succeed
	wakeup.Poll{Pause: pause, AtOnce: true, Wait: c.wait}.Run(ctx, func(ctx context.Context) error {
		err := c.refresh(ctx)
		switch {
		case ctx.Err() != nil:
		case err != nil && time.Since(lastWarning) >= refreshInterval:
			lastWarning = time.Now()
			c.logger.Warn("cannot fetch the OIDC issuer's keys, so only cached keys verify tokens; check the issuer's URL, certificate and availability",
				"cached_keys", len(*c.current.Load()), "error", err)
		case err == nil && !lastWarning.IsZero():
			lastWarning = time.Time{}
			c.logger.Info("the OIDC issuer's keys are available again")
		}
		return err
	})
}

func (c *keyCache) refresh(ctx context.Context) error {
	started := c.next.Swap(newRefresh())
	defer close(started.done)
	keys, err := c.fetch(ctx)
	if errors.Is(err, errNoKeySet) {
		c.current.Store(&keySet{})
	}
	if err != nil {
		started.err = err
		return err
	}
	c.current.Store(&keys)
	return nil
}

// wait returns after interval, or after as little as fetchPause if a login wants a refresh.
func (c *keyCache) wait(ctx context.Context, interval time.Duration) error {
	select {
	case <-time.After(fetchPause):
	case <-ctx.Done():
	}
	select {
	case <-time.After(interval - fetchPause):
	case <-c.next.Load().wanted:
	case <-ctx.Done():
	}
	return context.Cause(ctx)
}
