package auditor_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/auditor"
	"github.com/strandline/strandline/internal/catalog/verbs"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/internal/harness/faultstore"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

func TestBackoffEndsOnlyAfterAnOutage(t *testing.T) {
	t.Parallel()
	var taskFails, bucketDown atomic.Bool
	var probes atomic.Int64
	withRunningAuditor(t, func(x *audittest.Tier, d *auditor.Deps) {
		store := x.Open(faultstore.Wrap(x.Mem, func(c faultstore.Call) faultstore.Fault {
			if c.Op == objstore.OpHead && c.Key == segment.StampKey() {
				probes.Add(1)
			}
			refused := taskFails.Load() && c.Op.Mutation()
			if refused || bucketDown.Load() {
				return faultstore.Fault{Kind: faultstore.NotApplied, Err: objstore.ErrUnavailable}
			}
			return faultstore.Fault{}
		}))
		d.Classes = objstore.Classes{string(segment.ClassStandard): {store}}
		d.Settler = x.Settler(store, x.DB)
	}, func(x *audittest.Tier, expect func(time.Duration, ...string)) {
		expect(30 * time.Second)
		if n := probes.Load(); n != 0 {
			t.Errorf("an idle auditor probed the bucket %d times", n)
		}

		taskFails.Store(true)
		x.Slot(audittest.Write{Stream: "s", Rows: 20, Size: 400})
		expect(200*time.Second, "settle")
		if m := x.Markers(catalog.DutySettle)[0]; m.LastError == "" || m.Attempts < 4 || m.Attempts > 9 {
			t.Errorf("a task that keeps failing must be reported and back off: %+v", m)
		}

		bucketDown.Store(true)
		expect(190*time.Second, "orphan", "reap-check", "settle", "sweep", "trim-check")
		taskFails.Store(false)
		bucketDown.Store(false)
		expect(20 * time.Second)
		if left := x.Markers(catalog.DutySettle); len(left) > 0 {
			t.Errorf("not retried after the outage: %+v", left)
		}
	})
}

func TestDeletesResumeAfterAnOutageThatFailedNoTask(t *testing.T) {
	t.Parallel()
	var bucketDown atomic.Bool
	withRunningAuditor(t, func(x *audittest.Tier, d *auditor.Deps) {
		store := x.Open(faultstore.Wrap(x.Mem, func(faultstore.Call) faultstore.Fault {
			if bucketDown.Load() {
				return faultstore.Fault{Kind: faultstore.NotApplied, Err: objstore.ErrUnavailable}
			}
			return faultstore.Fault{}
		}))
		d.Classes = objstore.Classes{string(segment.ClassStandard): {store}}
	}, func(_ *audittest.Tier, expect func(time.Duration, ...string)) {
		expect(30 * time.Second)
		bucketDown.Store(true)
		expect(170*time.Second, "orphan", "reap-check", "sweep", "trim-check")
		bucketDown.Store(false)
		expect(15 * time.Second)
	})
}

func TestReviewResumesAfterACatalogOutage(t *testing.T) {
	t.Parallel()
	var down atomic.Bool
	withRunningAuditor(t, func(_ *audittest.Tier, d *auditor.Deps) {
		d.Catalog = verbs.Around(d.Catalog, func(ctx context.Context, v verbs.Verb, do func(context.Context) error) error {
			if v.Name == "MarkersOf" && down.Load() {
				return catalog.ErrUnavailable
			}
			return do(ctx)
		})
	}, func(_ *audittest.Tier, expect func(time.Duration, ...string)) {
		expect(30 * time.Second)
		down.Store(true)
		expect(160*time.Second, "gc", "sweep")
		down.Store(false)
		expect(15 * time.Second)
	})
}
