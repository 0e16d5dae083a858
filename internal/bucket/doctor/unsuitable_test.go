package doctor_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/internal/bucket/doctor"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/objstore"
)

var firstStart = doctor.Options{Prefix: prefix, Race: true, Limit: 16 * time.Second}

func mustQuick(t *testing.T, d objstore.Driver, o doctor.Options) doctor.Report {
	t.Helper()
	r, err := doctor.Quick(t.Context(), d, o)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func wantRefused(t *testing.T, r doctor.Report, want ...string) {
	t.Helper()
	if !slices.EqualFunc(r.Refused(), want, func(r doctor.Result, name string) bool { return r.Check == name }) {
		t.Errorf("refused %+v, want %v", r.Refused(), want)
	}
}

// ceph16 refuses every quoted If-Match. A completion ignores its condition, and returns no ETag.
func ceph16() *liar {
	return &liar{
		Driver: newMem(),
		onPut: func(_ context.Context, c call) error {
			if c.opts.IfMatch != "" {
				return objstore.ErrPrecondition
			}
			return nil
		},
		onComplete: func(_ context.Context, c call) error {
			c.opts.IfNoneMatch, c.opts.IfMatch, c.answer.err = false, "", objstore.ErrAmbiguous
			return nil
		},
	}
}

func garage() *liar {
	ignore := func(_ context.Context, c call) error {
		c.opts.IfNoneMatch, c.opts.IfMatch = false, ""
		return nil
	}
	return &liar{Driver: newMem(), onPut: ignore, onComplete: ignore}
}

func TestUnsuitableStoresAreRefusedEarly(t *testing.T) {
	for name, c := range map[string]struct {
		store        *liar
		full, atOnce []string
	}{
		"Ceph 16": {ceph16(), []string{"replace", "complete-once"}, []string{"replace-race", "complete-once"}},
		"Garage":  {garage(), []string{"create-once", "replace", "complete-once"}, []string{"create-once", "create-once-race", "replace", "complete-once"}},
	} {
		t.Run(name, func(t *testing.T) {
			r := mustRun(t, c.store)
			wantRefused(t, r, c.full...)
			if r.Total() > 100 || r.Capabilities.ConditionalComplete {
				t.Errorf("%d requests, capabilities %+v", r.Total(), r.Capabilities)
			}
			empty(t, c.store)
			wantRefused(t, mustQuick(t, c.store, firstStart), c.atOnce...)
		})
	}
}

// notAtomic pauses between checking one kind of condition and writing.
func notAtomic(d objstore.Driver, replacing bool) *liar {
	return &liar{Driver: d, onPut: func(ctx context.Context, c call) error {
		current, _ := d.Head(ctx, c.key) // an absent key has no ETag
		affected := replacing == (c.opts.IfMatch != "")
		if affected && current.ETag == c.opts.IfMatch {
			time.Sleep(time.Millisecond)
			c.opts.IfNoneMatch, c.opts.IfMatch = false, ""
		}
		return nil
	}}
}

func TestFailedRaceIsRememberedUntilAFullRunPasses(t *testing.T) {
	for _, check := range []string{"create-once-race", "replace-race"} {
		synctest.Test(t, func(t *testing.T) {
			mem := newMem()
			racy := notAtomic(mem, check == "replace-race")
			healthy(t, mustQuick(t, racy, opts))
			wantRefused(t, mustQuick(t, racy, firstStart), check)
			time.Sleep(2 * doctor.LeftoverAge)
			if mustRun(t, racy).OK() {
				t.Error("the full run passed")
			}
			for _, start := range []doctor.Options{firstStart, opts} {
				wantRefused(t, mustQuick(t, mem, start), "create-once-race")
			}
			healthy(t, mustRun(t, mem))
			healthy(t, mustQuick(t, mem, firstStart))
			empty(t, mem)
		})
	}
}

func TestFirstStartUnderPolicyAndRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		last := map[string]time.Time{}
		limit := func(_ context.Context, c call) error {
			mu.Lock()
			defer mu.Unlock()
			conditional := c.opts.IfNoneMatch || c.opts.IfMatch != ""
			if !conditional || !strings.HasPrefix(c.key, prefix) {
				return objstore.ErrDenied
			}
			if time.Since(last[c.key]) < time.Second {
				return &objstore.Error{Kind: objstore.ErrUnavailable, Throttled: true}
			}
			last[c.key] = time.Now()
			return nil
		}
		r := mustQuick(t, &liar{Driver: newMem(), onPut: limit, onComplete: limit}, firstStart)
		healthy(t, r)
		if race, _ := r.Find("replace-race"); race.Outcome != doctor.OK {
			t.Errorf("%+v", race)
		}
	})
}

func TestOneFaultDoesNotFailTheRace(t *testing.T) {
	faultstore.Sweep(t, faultstore.SweepOptions{}, func(t *testing.T, f *faultstore.Injector) {
		mem := newMem()
		wantRefused(t, mustQuick(t, f.Wrap(mem), firstStart))
		empty(t, mem)
	})
}

// The settings take one more round trip, which the memory store does not make.
func TestRoundTripsOfAStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip = 10 * time.Millisecond
		distant := faultstore.Wrap(newMem(), func(faultstore.Call) faultstore.Fault {
			return faultstore.Fault{Before: func() { time.Sleep(roundTrip) }}
		})
		if r := mustQuick(t, distant, opts); r.Took != 7*roundTrip || r.Total() != 11 {
			t.Errorf("a later start: %v, %v", r.Took, r.Requests)
		}
		if r := mustQuick(t, distant, firstStart); r.Took != 9*roundTrip || r.Total() != 61 {
			t.Errorf("a first start: %v, %v", r.Took, r.Requests)
		}
	})
}
