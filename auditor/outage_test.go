package auditor_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/strandline/strandline/auditor"
	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/harness/audittest"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/objstore/faultstore"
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
