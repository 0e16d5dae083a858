package auditor

import (
	"context"
	"fmt"
	"sync"

	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// lastingAlarm is an alarm that status shows until the bucket is safe again.
type lastingAlarm struct {
	bucketAlarm
	// safe has the names of the buckets that have neither the problem nor an alarm that status shows.
	safe sync.Map
}

// bucketFinding is what a bucket's settings show about one kind of alarm.
type bucketFinding struct {
	alarm        *lastingAlarm
	kind, bucket string
	problem      string // empty if the bucket is safe
	cleared      string // the detail of the event that ends the alarm
}

// checkUnsafe raises an alarm while a lifecycle rule can take live objects or the store has a known
// defect, and ends it afterwards. Settings that cannot be read change nothing.
func (a *Auditor) checkUnsafe(ctx context.Context, bucket string, s objstore.Settings) {
	if s.Unknown["Expiry"] == nil {
		f := bucketFinding{
			alarm: &a.expiring, kind: lostrows.LifecycleEvent, bucket: bucket,
			cleared: "no lifecycle rule takes live objects any more; strandline fsck shows whether any were deleted",
		}
		if rules, _ := s.RulesTaking(segment.CanMatchLiveKey); rules != "" {
			f.problem = fmt.Sprintf("a lifecycle rule of %s deletes or archives live objects (%s); remove it now, or limit it to other prefixes", bucket, rules)
		}
		a.updateAlarm(ctx, f)
	}
	if s.Unknown["Defect"] == nil {
		f := bucketFinding{
			alarm: &a.defective, kind: lostrows.DefectEvent, bucket: bucket,
			cleared: "the store has no known defect any more; strandline fsck shows whether it lost objects",
		}
		if s.Defect != "" {
			f.problem = bucket + " is unsafe: " + s.Defect
		}
		a.updateAlarm(ctx, f)
	}
}

func (a *Auditor) updateAlarm(ctx context.Context, f bucketFinding) {
	update := a.raiseAlarm
	if f.problem == "" {
		update = a.endAlarm
	}
	if err := update(ctx, f); err != nil {
		a.Logger.Warn("could not update the bucket's alarm", "store", f.bucket, "kind", f.kind, "error", err)
	}
}

func (a *Auditor) raiseAlarm(ctx context.Context, f bucketFinding) error {
	f.alarm.safe.Delete(f.bucket)
	return f.alarm.raise(ctx, f.bucket, a.Clock(), func(ctx context.Context) error {
		a.Logger.Error("the bucket is unsafe", "store", f.bucket, "kind", f.kind, "detail", f.problem)
		return a.Catalog.Audit(ctx, f.kind, f.bucket, f.problem)
	})
}

func (a *Auditor) endAlarm(ctx context.Context, f bucketFinding) error {
	if _, safe := f.alarm.safe.Load(f.bucket); safe {
		return nil
	}
	raised, err := a.alarmRaised(ctx, f)
	if err != nil {
		return err
	}
	if raised {
		if err := a.Catalog.Audit(ctx, f.kind+lostrows.ClearedSuffix, f.bucket, f.cleared); err != nil {
			return err
		}
	}
	f.alarm.clear(f.bucket)
	f.alarm.safe.Store(f.bucket, true)
	return nil
}

// alarmRaised also finds the alarm of an earlier process, if it is among the latest events.
// An older one ends after a day.
func (a *Auditor) alarmRaised(ctx context.Context, f bucketFinding) (raised bool, _ error) {
	if f.alarm.has(f.bucket) {
		return true, nil
	}
	last, err := streambatch.LastEvent(ctx, a.Catalog)
	if err != nil {
		return false, err
	}
	events, err := a.Catalog.AuditRows(ctx, max(0, last-scanPage), scanPage)
	if err != nil {
		return false, err
	}
	for _, e := range events {
		if e.Subject == f.bucket && (e.Kind == f.kind || e.Kind == f.kind+lostrows.ClearedSuffix) {
			raised = e.Kind == f.kind
		}
	}
	return raised, nil
}
