package auditor_test

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/objstore"
)

// withRunningAuditor runs an auditor in virtual time. expect waits, then compares the stalled duties.
func withRunningAuditor(t *testing.T, change func(*audittest.Tier, *auditor.Deps), test func(x *audittest.Tier, expect func(time.Duration, ...string))) {
	synctest.Test(t, func(t *testing.T) {
		x := newTier(t)
		deps := auditor.Deps{ID: "a", Catalog: x.DB, Classes: x.Classes, Settler: x.Settler(x.Store, x.DB), Logger: audittest.Logger(), Clock: x.Clock.Now}
		change(x, &deps)
		a, err := auditor.New(deps, auditor.Config{})
		x.Must(err)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { _ = a.Run(ctx) })
		defer running.Wait()
		defer cancel()
		test(x, func(wait time.Duration, want ...string) {
			t.Helper()
			for range wait / time.Second {
				time.Sleep(time.Second)
				synctest.Wait()
				x.Clock.Advance(time.Second)
			}
			duties := a.Summary().Duties
			maps.DeleteFunc(duties, func(_ string, d auditor.DutySummary) bool { return d.Stalled == "" })
			if got := slices.Sorted(maps.Keys(duties)); !slices.Equal(got, want) {
				t.Errorf("stalled: %+v, want %v", duties, want)
			}
		})
	})
}

func TestHungJobStallsAndLongJobDoesNot(t *testing.T) {
	t.Parallel()
	var step atomic.Value // what the settle job does every ten seconds
	step.Store("")
	withRunningAuditor(t, func(x *audittest.Tier, d *auditor.Deps) {
		x.Slot(audittest.Write{Stream: "s", Rows: 1, Size: 8})
		cat := verbs.Around(x.DB, func(context.Context, verbs.Verb, func(context.Context) error) error { return nil })
		d.Around = func(ctx context.Context, duty string, run func(context.Context) (int, error)) (int, error) {
			for duty == string(catalog.DutySettle) && step.Load() != "" && ctx.Err() == nil {
				time.Sleep(10 * time.Second)
				switch step.Load() {
				case "bucket":
					_, _ = x.Store.ListUploads(ctx, "")
				case "catalog":
					_, _ = cat.Chains(ctx)
				case "renew":
					_ = cat.LeaseDuty(ctx, catalog.Holder{}, time.Minute)
				}
			}
			return run(ctx)
		}
	}, func(_ *audittest.Tier, expect func(time.Duration, ...string)) {
		for _, progress := range []string{"", "bucket", "catalog"} {
			step.Store(progress)
			expect(2 * time.Minute)
		}
		step.Store("renew")
		expect(70*time.Second, "settle")
		step.Store("")
		expect(15 * time.Second)
	})
}

func TestFailingTaskStallsUntilAnyAuditorCompletesIt(t *testing.T) {
	t.Parallel()
	withRunningAuditor(t, func(x *audittest.Tier, d *auditor.Deps) {
		x.Slot(audittest.Write{Stream: "s", Rows: 20, Size: 400})
		denied := x.Open(faultstore.Wrap(x.Mem, func(c faultstore.Call) faultstore.Fault {
			if c.Op.Mutation() {
				return faultstore.Fault{Kind: faultstore.NotApplied, Err: objstore.ErrDenied}
			}
			return faultstore.Fault{}
		}))
		d.Settler = x.Settler(denied, x.DB)
	}, func(x *audittest.Tier, expect func(time.Duration, ...string)) {
		expect(20 * time.Second)
		expect(60*time.Second, "settle")
		x.Clock.Advance(10 * time.Minute) // the slot's retry is due
		x.SettleAll()
		expect(time.Minute)
	})
}
