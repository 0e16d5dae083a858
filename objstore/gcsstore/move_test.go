package gcsstore

import (
	"errors"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/harness/faultproxy"
	"github.com/strandline/strandline/objstore"
)

var atMostOnce = objstore.PutOptions{IfNoneMatch: true, AtMostOnce: true}

// take deletes the object, as a consumer of exported files does, and returns what it held.
func take(t *testing.T, d *Driver) string {
	t.Helper()
	content, err := read(t.Context(), d)
	if errors.Is(err, objstore.ErrNotFound) {
		return ""
	}
	must(t, errors.Join(err, d.deleteBatch(t.Context(), []string{"key"})))
	return content
}

func TestMoveNeverReplacesAnObject(t *testing.T) {
	for _, retry := range []objstore.PutOptions{atMostOnce, once} {
		s, ctx := newSite(t), t.Context()
		id, parts, want := stage(t, s.direct, 33)
		_, err := put(ctx, s.direct, once)
		must(t, err)
		_, err = s.through.Complete(ctx, "key", id, parts, atMostOnce)
		wantKind(t, err, objstore.ErrExists)
		first := take(t, s.direct)
		_, err = s.through.Complete(ctx, "key", id, parts, retry)
		must(t, err)
		if second := take(t, s.direct); first != "x" || second != want {
			t.Errorf("the key held %q and then %q", first, second)
		}
		s.wantNames(t)
	}
}

func TestDelayedRequestPublishesNothingAgain(t *testing.T) {
	for name, n := range map[string]int{"compose": 2, "move": 3} {
		s, ctx, late := newSite(t), t.Context(), &faultproxy.ApplyLate{}
		id, parts, want := stage(t, s.direct, 2)
		s.proxy.Add(&faultproxy.Rule{When: faultproxy.Nth(n), Fault: late})
		s.inject(objstore.OpDelete, 0, googleError(403, "forbidden")) // the parts remain
		_, err := s.through.Complete(ctx, "key", id, parts, atMostOnce)
		wantKind(t, err, objstore.ErrAmbiguous)
		_, err = s.through.Complete(ctx, "key", id, parts, atMostOnce)
		must(t, err)
		got := take(t, s.direct)
		_, err = late.Release()
		must(t, err)
		_, err = s.through.Complete(ctx, "key", id, parts, atMostOnce)
		wantKind(t, err, objstore.ErrNotFound)
		if got += take(t, s.direct); got != want {
			t.Errorf("with a delayed %s, %q was published", name, got)
		}
	}
}

func TestRivalCompletionIsRetried(t *testing.T) {
	s, ctx := newSite(t), t.Context()
	id, parts, want := stage(t, s.direct, 2)
	s.inject(objstore.OpComplete, 1, faultproxy.Duplicate{})
	_, err := s.through.Complete(ctx, "key", id, parts, atMostOnce)
	wantKind(t, err, objstore.ErrUnavailable)
	_, err = s.through.Complete(ctx, "key", id, parts, atMostOnce)
	if got := take(t, s.direct); err != nil || got != want {
		t.Errorf("published %q: %v", got, err)
	}
}

func TestThrottledMarkerDelaysTheRetry(t *testing.T) {
	for name, n := range map[string]int{"compose": 2, "move": 3} {
		s := newSite(t)
		s.through.rewrites.interval = time.Hour
		id, parts, _ := stage(t, s.direct, 1)
		s.proxy.Add(&faultproxy.Rule{When: faultproxy.Nth(n), Fault: googleError(429, "rateLimitExceeded")})
		_, err := s.through.Complete(t.Context(), "key", id, parts, atMostOnce)
		if got := objstore.RetryAfter(err); got != time.Hour {
			t.Errorf("the %s is retried after %v: %v", name, got, err)
		}
	}
}
