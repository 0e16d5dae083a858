package faultproxy

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestProfilePacesBothBodies(t *testing.T) {
	const size = 900_000 // 10 ms at the profile's rate
	for method, want := range map[string]time.Duration{http.MethodGet: 45 * time.Millisecond, http.MethodPut: 70 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			x := &exchange{p: &Proxy{}, w: httptest.NewRecorder(), r: httptest.NewRequest(method, target, bytes.NewReader(make([]byte, size)))}
			x.p.SetProfile(S3Profile())
			start := time.Now()
			if err := x.shape(); err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(x.r.Body)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := x.w.Write(body); err != nil {
				t.Fatal(err)
			}
			if got := time.Since(start); got > want || got < want-minPause {
				t.Errorf("%s took %v of virtual time, want %v", method, got, want)
			}
		})
	}
}

func TestProfileJitter(t *testing.T) {
	profile := S3Profile()
	profile.Jitter = 0.2
	delays := make([]time.Duration, 100_000)
	for i := range delays {
		delays[i] = profile.delay(http.MethodPut)
	}
	slices.Sort(delays)
	if least, p99 := delays[0], delays[99_000]; least < profile.WriteDelay || p99 < 90*time.Millisecond || p99 > 102*time.Millisecond {
		t.Errorf("minimum %v and p99 %v, want 50ms and about 96ms", least, p99)
	}
}

// The rig's cleanup also verifies that Close ends a request that is still delayed.
func TestProfileDelaysBeforeForwarding(t *testing.T) {
	r := newRig(t, nil)
	r.proxy.SetProfile(Profile{WriteDelay: time.Hour})
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, _, err := r.put(ctx) //nolint:bodyclose // put closes it
	if !errors.Is(err, context.DeadlineExceeded) || len(r.up.got()) != 0 {
		t.Errorf("error %v, forwarded %v", err, r.up.got())
	}
}

func TestTraffic(t *testing.T) {
	r := newRig(t, nil)
	for range 2 {
		before := r.proxy.Traffic()
		if _, _, err := r.put(t.Context()); err != nil { //nolint:bodyclose // put closes it
			t.Fatal(err)
		}
		want := Traffic{Writes: 1, UploadedBytes: int64(len("request")), DownloadedBytes: int64(len(hello))}
		if got := r.proxy.Traffic().Sub(before); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
