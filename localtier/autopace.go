package localtier

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/strandline/strandline/internal/assign"
	"github.com/strandline/strandline/internal/base/latency"
)

const (
	// compareEvery spaces the bucket reads by which writers compare themselves while one of them is slow.
	compareEvery = 5 * time.Second
	// compareTimeout is long, because such a read is also how an idle writer tells a slow bucket from a lost one.
	compareTimeout = 20 * time.Second
	// uploadMemory is how long an upload is compared with those of other writers.
	uploadMemory = time.Minute
)

// bucketTimer measures assign.Member.BucketRead and Upload.
type bucketTimer struct {
	dueAt   time.Time // zero while no member is slow; only the loop uses it
	since   time.Time // when a member was first seen to be slow; likewise
	running atomic.Bool
	took    atomic.Int64 // a duration
}

func (a *assigner) delays() latency.Delays { return a.w.opts.latency.delays() }

// catalogLimit bounds a few catalog calls. Any goroutine may call it.
func (a *assigner) catalogLimit() time.Duration {
	return max(a.delays().ForCatalog(catalogTimeout), catalogTimeout+a.trust.slack())
}

// notePace follows a round's catalog calls, and decides on the slack in the next heartbeat.
func (a *assigner) notePace(began time.Time, err error) {
	slack := a.pace.Note(a.self, time.Since(began), err != nil, a.delays())
	if slack > 0 && a.self.Slack == 0 {
		a.w.opts.Logger.Info("heartbeats are slow, so a failover of this writer's shards would take longer", "extra", slack)
	}
	a.self.Slack = slack
	a.trust.announce(slack)
	a.planner.NoteDelays(slack, a.delays())
	a.prober.Isolation.NoteSlack(slack)
}

// timeBucket makes no request unless some member has been slow for compareEvery.
func (a *assigner) timeBucket(ctx context.Context, v *assign.View) {
	t := &a.bucketTimer
	switch {
	case !v.HasSlowMember():
		t.dueAt = time.Time{}
		t.took.Store(0)
	case t.dueAt.IsZero():
		t.since, t.dueAt = time.Now(), time.Now().Add(compareEvery)
	case time.Now().After(t.dueAt) && t.running.CompareAndSwap(false, true):
		t.dueAt = time.Now().Add(compareEvery)
		a.jobs.Go(func() {
			defer t.running.Store(false)
			t.took.Store(int64(a.timeRead(a.w.opts.task.Start(ctx, "bucket timer"))))
		})
	}
	a.self.BucketRead = time.Duration(t.took.Load())
	a.self.Upload, a.self.UploadAge = 0, 0
	if u := a.w.opts.latency.upload.Load(); t.compares(u) {
		a.self.Upload, a.self.UploadAge = u.took, time.Since(u.began)
	}
}

// compares reports whether an upload shows how this writer fares while some member is slow.
func (t *bucketTimer) compares(u *timedUpload) bool {
	if u == nil || t.dueAt.IsZero() {
		return false
	}
	return u.began.After(t.since) && time.Since(u.began) < uploadMemory
}

// timeRead returns zero if the read fails.
func (a *assigner) timeRead(ctx context.Context) time.Duration {
	began := time.Now()
	if a.probeBucket(ctx, compareTimeout) != nil {
		return 0
	}
	return max(time.Since(began), time.Microsecond)
}

// noteLagging publishes the planner's verdict. A slower writer is not Stable, so that no release gives it shards.
func (a *assigner) noteLagging() {
	if a.plan.Lagging && !a.self.Lagging {
		a.w.opts.Logger.Warn("this writer is much slower than the others, so it hands its shards over; check its connections to the catalog and the bucket",
			"catalog_latency", a.self.Latency.Catalog, "bucket_latency", max(a.self.BucketRead, a.self.Latency.Bucket))
	} else if a.self.Lagging && !a.plan.Lagging {
		a.w.opts.Logger.Info("this writer keeps up with the others again, and accepts shards")
	}
	a.self.Lagging = a.plan.Lagging
	if a.plan.Slower || a.plan.Lagging {
		a.stableAt = later(a.stableAt, time.Now().Add(stableAfter+a.self.Slack))
	}
}
