package node

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/bucket/doctor"
	"github.com/strandline/strandline/internal/harness/memstore"
	"github.com/strandline/strandline/internal/objcache"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// awkwardBucket delays PUTs, can ignore their conditions, and can deny those of the check.
type awkwardBucket struct {
	*memstore.Driver
	delay         time.Duration
	unconditional bool
	denied        atomic.Bool
	overlap       bool // for Config.OverlapCheck
}

func (b *awkwardBucket) Put(ctx context.Context, key string, body io.ReadSeeker, size int64, opts objstore.PutOptions) (objstore.Info, error) {
	select {
	case <-time.After(b.delay):
	case <-ctx.Done():
		return objstore.Info{}, objstore.ErrAmbiguous
	}
	if b.denied.Load() && strings.HasPrefix(key, segment.DoctorPrefix) {
		return objstore.Info{}, objstore.ErrDenied
	}
	opts.IfNoneMatch = opts.IfNoneMatch && !b.unconditional
	return b.Driver.Put(ctx, key, body, size, opts)
}

func (b *awkwardBucket) open(t *testing.T, log io.Writer) (*Node, error) {
	t.Helper()
	store, err := objstore.New(b, objstore.Config{})
	if err != nil {
		t.Fatal(err)
	}
	n := &Node{Classes: objstore.Classes{"standard": {store}}}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	c := Config{Check: BucketCheck(doctor.Options{}, slog.New(slog.NewTextHandler(log, nil))), OverlapCheck: b.overlap}
	return n, c.checkBuckets(t.Context(), n, ModeWrite)
}

func TestSlowBucketIsWrittenOnlyIfFit(t *testing.T) {
	for _, delay := range []time.Duration{700 * time.Millisecond, 15 * time.Second} {
		for _, fit := range []bool{true, false} {
			synctest.Test(t, func(t *testing.T) {
				var log bytes.Buffer
				b := &awkwardBucket{Driver: memstore.New(memstore.Options{}), delay: delay, unconditional: !fit}
				n, err := b.open(t, &log)
				if err == nil {
					_, err = n.Classes["standard"].First().PutOnce(t.Context(), "slot", nil, nil)
				}
				if (err == nil) != fit || errors.Is(err, ErrUnfit) == fit || slices.Contains(b.Keys(), "slot") != fit || strings.Contains(log.String(), "passed") != fit {
					t.Errorf("delay %v, fit %t: %v; keys %v; log: %s", delay, fit, err, b.Keys(), &log)
				}
			})
		}
	}
}

func TestOverlappedCheckHoldsBackWrites(t *testing.T) {
	for _, want := range []error{nil, ErrUnfit} {
		synctest.Test(t, func(t *testing.T) {
			ctx, fit := t.Context(), want == nil
			b := &awkwardBucket{Driver: memstore.New(memstore.Options{}), delay: time.Second, unconditional: !fit, overlap: true}
			n, err := b.open(t, io.Discard)
			if err != nil {
				t.Fatal(err)
			}
			store := n.Classes["standard"].First()
			if err := n.AwaitBuckets(ctx); err != nil || !store.Driver().WritesSuspended() {
				t.Errorf("fit %t: the start waited for the whole check: %v", fit, err)
			}
			_, err = store.PutOnce(ctx, "slot", nil, nil)
			if !errors.Is(err, want) || slices.Contains(b.Keys(), "slot") != fit {
				t.Errorf("fit %t: %v; keys %v", fit, err, b.Keys())
			}
			if err := n.FinishChecks(ctx); !errors.Is(err, want) {
				t.Errorf("the checks ended with %v, want %v", err, want)
			}
		})
	}
}

func TestDeniedCheckIsNotOverlapped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &awkwardBucket{Driver: memstore.New(memstore.Options{}), overlap: true}
		b.denied.Store(true)
		n, err := b.open(t, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		if err := n.AwaitBuckets(t.Context()); !errors.Is(err, objstore.ErrDenied) {
			t.Errorf("got %v, want the denial before any work", err)
		}
	})
}

func TestCommandsWaitForASlowNewBucket(t *testing.T) {
	for name, c := range map[string]struct {
		bucket *awkwardBucket
		want   error
	}{
		"slow":           {&awkwardBucket{delay: 15 * time.Second}, nil},
		"slow and unfit": {&awkwardBucket{delay: 15 * time.Second, unconditional: true}, ErrUnfit},
		"silent":         {&awkwardBucket{delay: time.Hour}, objstore.ErrUnavailable},
	} {
		synctest.Test(t, func(t *testing.T) {
			c.bucket.Driver = memstore.New(memstore.Options{})
			store, err := objstore.New(c.bucket, objstore.Config{})
			if err != nil {
				t.Fatal(err)
			}
			check := BucketCheck(doctor.Options{}, slog.New(slog.DiscardHandler))
			if err := check.CheckNew(t.Context(), objstore.Classes{"standard": {store}}); !errors.Is(err, c.want) {
				t.Errorf("%s: %v, want %v", name, err, c.want)
			}
		})
	}
}

func TestRebuildRepeatsAnInconclusiveBucketCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		checks := 0
		c := Config{Catalog: "sqlite://" + t.TempDir() + "/catalog.db", Check: func(context.Context, objstore.Classes, BucketUse) error {
			if checks++; checks < 3 {
				return errors.Join(objstore.ErrUnavailable, errUnverified)
			}
			return nil
		}}
		if err := c.checkBeforeRebuild(t.Context(), nil, nil); err != nil {
			t.Errorf("after %d checks: %v", checks, err)
		}
	})
}

func TestUnverifiedBucketIsReadOnlyUntilTheCheckPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, b := t.Context(), &awkwardBucket{Driver: memstore.New(memstore.Options{})}
		if _, err := b.Put(ctx, "old", strings.NewReader(""), 0, objstore.PutOptions{}); err != nil {
			t.Fatal(err)
		}
		b.denied.Store(true)
		n, err := b.open(t, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		store := n.Classes["standard"].First()
		for _, want := range []error{objstore.ErrDenied, nil} {
			if _, err := store.Head(ctx, "old"); err != nil {
				t.Error(err)
			}
			_, put := store.PutOnce(ctx, "new", nil, nil)
			_, upload := store.Driver().CreateUpload(ctx, "large", nil)
			_, deleted := store.Driver().Delete(ctx, []string{"old"})
			for what, err := range map[string]error{"put": put, "upload": upload, "delete": deleted, "readiness": n.BucketsVerified()} {
				if !errors.Is(err, want) {
					t.Errorf("%s: %v, want %v", what, err, want)
				}
			}
			b.denied.Store(false)
			time.Sleep(2 * recheckMax)
		}
	})
}

func TestObjectCacheShowsThatWritesAreSuspended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &awkwardBucket{Driver: memstore.New(memstore.Options{})}
		b.denied.Store(true)
		n, err := b.open(t, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		cache := objcache.Wrap(unclosed{n.Classes["standard"].First().Driver()}, objcache.Config{})
		cached, err := n.cachedStore(n.Classes["standard"].First(), cache)
		if err != nil {
			t.Fatal(err)
		}
		if !cached.Driver().WritesSuspended() {
			t.Error("writes are not suspended before the check has passed")
		}
		b.denied.Store(false)
		time.Sleep(2 * recheckMax)
		if cached.Driver().WritesSuspended() {
			t.Error("writes are suspended after the check has passed")
		}
	})
}
