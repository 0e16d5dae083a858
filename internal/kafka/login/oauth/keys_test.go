package oauth

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/harness/oidctest"
)

// memoryFetcher replaces HTTP, which would stop synctest's clock.
type memoryFetcher struct {
	*oidctest.Issuer
	fetches    atomic.Int64
	down, hung atomic.Bool
}

func (m *memoryFetcher) fetch(ctx context.Context) (keySet, error) {
	m.fetches.Add(1)
	if m.hung.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if m.down.Load() {
		return nil, errors.New("outage")
	}
	return m.PublicKeys(), nil
}

func withFakeClock(t *testing.T, test func(*testing.T, *memoryFetcher, *Verifier)) {
	t.Parallel()
	source := &memoryFetcher{Issuer: oidctest.Start(t)}
	synctest.Test(t, func(t *testing.T) {
		v := newVerifier(t, source.Issuer, "")
		v.keys.fetch = source.fetch
		run(t, v)
		synctest.Wait()
		test(t, source, v)
	})
}

func TestKeyRotation(t *testing.T) {
	withFakeClock(t, func(t *testing.T, source *memoryFetcher, v *Verifier) {
		old := source.Token("alice", time.Hour)
		source.Rotate()
		expect(t, v, source.Token("alice", time.Hour), nil)
		expect(t, v, old, nil)
		if got := source.fetches.Load(); got != 2 {
			t.Errorf("%d fetches, want one at the start and one for the new key", got)
		}
		source.RemoveOldKeys()
		time.Sleep(refreshInterval)
		synctest.Wait()
		expect(t, v, old, errSignature)
	})
}

func TestCachedKeysOutlastAnOutage(t *testing.T) {
	withFakeClock(t, func(t *testing.T, source *memoryFetcher, v *Verifier) {
		source.down.Store(true)
		time.Sleep(time.Hour)
		cached := source.Token("alice", time.Hour)
		source.Rotate()
		for _, hung := range []bool{false, true} {
			source.hung.Store(hung)
			expect(t, v, source.Token("alice", time.Hour), ErrUnavailable)
			expect(t, v, cached, nil)
		}
	})
}

func TestBadTokensDoNotFloodTheIssuer(t *testing.T) {
	foreign := oidctest.Start(t).Token("alice", time.Hour)
	withFakeClock(t, func(t *testing.T, source *memoryFetcher, v *Verifier) {
		var logins sync.WaitGroup
		for range 300 {
			logins.Go(func() { expect(t, v, foreign, errSignature) })
			time.Sleep(fetchPause / 100)
		}
		logins.Wait()
		if got := source.fetches.Load(); got != 4 {
			t.Errorf("%d fetches, want one at the start and one after each of three pauses", got)
		}
	})
}
