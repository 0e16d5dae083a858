package gcsstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/strandline/strandline/internal/bucket/doctor"
	"github.com/strandline/strandline/internal/harness/effort"
	"github.com/strandline/strandline/internal/harness/faultproxy"
	"github.com/strandline/strandline/internal/harness/storetest"
	"github.com/strandline/strandline/objstore"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	newSite(t).conform(t)
}

func (s site) conform(t *testing.T) {
	open := func(*testing.T) objstore.Driver { return s.direct }
	t.Run("Driver", func(t *testing.T) { storetest.Run(t, open) })
	t.Run("Store", func(t *testing.T) { storetest.RunStore(t, open) })
	t.Run("Doctor", func(t *testing.T) {
		first, err := doctor.Quick(t.Context(), s.direct, doctor.Options{Prefix: "meta/doctor/", Race: true, Limit: 5 * time.Minute})
		if err != nil || !first.OK() {
			t.Errorf("a first start: %v, %+v", err, first.Results)
		}
		if failed := failedChecks(t, s.direct); !slices.Equal(failed, []string{"abort-rule"}) {
			t.Errorf("failed checks: %q", failed)
		}
	})
}

func failedChecks(t *testing.T, d *Driver) (names []string) {
	report, err := doctor.Run(t.Context(), d, doctor.Options{Prefix: "meta/doctor/"})
	must(t, err)
	for _, r := range report.Results {
		if r.Outcome != doctor.OK && r.Outcome != doctor.Skipped {
			t.Logf("%s: %s", r.Check, r.Detail)
			names = append(names, r.Check)
		}
	}
	return append(names, report.Left...)
}

func faults() map[string]faultproxy.Fault {
	return map[string]faultproxy.Fault{
		"500":           googleError(500, "backendError"),
		"503 applied":   googleError(503, "backendError").Applied(),
		"429":           googleError(429, "rateLimitExceeded"),
		"408":           faultproxy.Empty(408),
		"proxy's 404":   faultproxy.Page(404),
		"login page":    faultproxy.Page(200),
		"empty 200":     faultproxy.Empty(200),
		"empty JSON":    faultproxy.Status{Code: 200, Body: "{}"},
		"reset":         faultproxy.Reset{},
		"lost response": faultproxy.DropAnswer{},
		"cut response":  faultproxy.CutBody{After: 20},
		"duplicate":     faultproxy.Duplicate{},
	}
}

// TestEveryRequestMayFail injects each fault into each request of an object's life in turn.
func TestEveryRequestMayFail(t *testing.T) {
	effort.Long(t)
	t.Parallel()
	for name, fault := range faults() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			for n := 1; ; n++ {
				rule := &faultproxy.Rule{When: faultproxy.Nth(n), Fault: fault}
				s.proxy.Add(rule)
				s.lifeCycle(t, fmt.Sprintf("fault-at-%d/", n))
				if s.proxy.Hits(rule) > 0 {
					continue
				}
				if n < 14 {
					t.Fatalf("only %d requests", n-1)
				}
				return
			}
		})
	}
}

func newStore(t *testing.T, d *Driver) *objstore.Store {
	store, err := objstore.New(d, objstore.Config{
		PartSize: 1024, Concurrency: 1, Sleep: func(ctx context.Context, _ time.Duration) error { return ctx.Err() },
	})
	must(t, err)
	return store
}

func (s site) lifeCycle(t *testing.T, dir string) {
	ctx, store, body := t.Context(), newStore(t, s.through), bytes.Repeat([]byte("row"), 500)
	small, large := dir+"small", dir+"large"
	first, err := store.PutOnce(ctx, small, []byte("first"), nil)
	must(t, err)
	_, err = store.PutIfMatch(ctx, small, body, first.ETag)
	must(t, err)
	w := store.NewWriter(ctx, large, objstore.UploadOptions{})
	_, err = w.Write(body)
	must(t, err)
	_, err = w.Commit()
	must(t, err)
	_, err = store.PutOnce(ctx, large, []byte("late"), nil)
	wantKind(t, err, objstore.ErrExists)

	var keys []string
	for info, err := range store.List(ctx, dir, "") {
		must(t, err)
		keys = append(keys, info.Key)
		if got, _, err := store.ReadAll(ctx, info.Key, 2000); err != nil || !bytes.Equal(got, body) {
			t.Errorf("%s has %d bytes: %v", info.Key, len(got), err)
		}
	}
	results, err := store.Delete(ctx, keys)
	if want := []objstore.DeleteResult{{Key: large}, {Key: small}}; err != nil || !slices.Equal(results, want) {
		t.Errorf("deleted %v: %v", results, err)
	}
	for _, name := range s.bucket.Names() {
		if !strings.HasSuffix(name, "@open") { // an upload whose ID was lost, as on S3
			t.Fatalf("%s was left behind", name)
		}
	}
}

func TestCorruptedUploadsAreSentAgain(t *testing.T) {
	s := newSite(t)
	s.proxy.Add(&faultproxy.Rule{
		Ops: []objstore.Op{objstore.OpPut}, Key: func(key string) bool { return strings.Contains(key, "@part") }, Times: 1,
		Fault: faultproxy.FlipRequest{At: faultproxy.EndOf("rowrow")},
	})
	s.inject(objstore.OpPut, 1, faultproxy.FlipRequest{At: faultproxy.EndOf("first")})
	s.lifeCycle(t, "a/")
	s.wantNames(t)
	if n := s.proxy.Counts()[objstore.OpPut]; n < 8 {
		t.Errorf("%d uploads, want 6 and 2 retries", n)
	}
}

func TestStalledRequestIsAbandoned(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.inject(objstore.OpPut, 1, faultproxy.NewBlackHole(false))
	_, err := put(objstore.WithRetryExpected(t.Context(), true), s.through, once)
	if !errors.Is(err, objstore.ErrAmbiguous) || !strings.Contains(err.Error(), "stopped responding") {
		t.Errorf("got %v", err)
	}
}
