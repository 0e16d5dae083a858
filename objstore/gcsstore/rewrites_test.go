package gcsstore

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/bucket/doctor"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/internal/gcstest"
)

func TestRewriteWaitsASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limit, c, replace := rewriteLimit{interval: rewriteInterval}, call{key: "key"}, objstore.PutOptions{IfMatch: "7"}
		limit.record(objstore.Info{Key: "earlier"})
		time.Sleep(900 * time.Millisecond)
		written := time.Now()
		limit.record(objstore.Info{Key: "key", ETag: "7"})
		time.Sleep(300 * time.Millisecond)
		limit.record(objstore.Info{Key: "later"})

		willRetry := objstore.WithRetryExpected(t.Context(), true)
		must(t, limit.admit(willRetry, c, once))
		must(t, limit.admit(willRetry, c, objstore.PutOptions{IfMatch: "6"}))
		must(t, limit.admit(willRetry, call{key: "other"}, objstore.PutOptions{}))
		if err := limit.admit(willRetry, c, replace); !isThrottled(err) || objstore.RetryAfter(err) != 700*time.Millisecond {
			t.Errorf("got %#v", err)
		}
		must(t, limit.admit(t.Context(), c, replace))
		if waited := time.Since(written); waited != time.Second {
			t.Errorf("admitted after %v", waited)
		}
		time.Sleep(time.Second)
		limit.record(objstore.Info{Key: "last"})
		if n := len(limit.recent) + len(limit.older); n != 2 {
			t.Errorf("%d writes are remembered, want 2", n)
		}
	})
}

func TestStoreStaysWithinTheRewriteLimit(t *testing.T) {
	t.Parallel()
	bucket := gcstest.New()
	bucket.RewriteInterval = time.Second
	s := siteAt(t, serve(t, bucket.ServeHTTP))
	d, err := Open(t.Context(), Config{Bucket: gcstest.Bucket, Prefix: "prod", Endpoint: s.through.endpoint})
	must(t, err)
	var last objstore.Info
	for _, driver := range []*Driver{d, d, s.direct} { // the last learns of the limit from a 429
		store, err := objstore.New(driver, objstore.Config{})
		must(t, err)
		last, err = store.PutIfMatch(t.Context(), "key", []byte("x"), last.ETag)
		must(t, err)
	}
	must(t, d.Close())
	if n := s.proxy.Counts()[objstore.OpPut]; n != 2 {
		t.Errorf("two writes took %d requests", n)
	}
}

func TestDoctorWaitsForTheLimitOnDeletes(t *testing.T) {
	t.Parallel()
	bucket := gcstest.New()
	bucket.RewriteInterval = time.Second
	report, err := doctor.Quick(t.Context(), scripted(t, bucket.ServeHTTP), doctor.Options{Prefix: "meta/doctor/", Limit: 5 * time.Minute})
	must(t, err)
	if unproven, left := report.Unproven(), bucket.Names(); len(unproven) > 0 || len(left) > 0 {
		t.Errorf("unproven: %+v, left: %q", unproven, left)
	}
}
