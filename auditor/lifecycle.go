package auditor

import (
	"context"
	"fmt"
	"sync"

	"github.com/strandline/strandline/internal/storage/lostrows"
	"github.com/strandline/strandline/internal/storage/streambatch"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// lifecycle holds what is known of the buckets' lifecycle rules.
type lifecycle struct {
	expiring bucketAlarm
	// safe has the names of the buckets that have neither such a rule nor an alarm that status shows.
	safe sync.Map
}

// checkLifecycle raises an alarm while a rule can take live objects, and ends it once the rule is
// gone. Rules that cannot be read change nothing.
func (a *Auditor) checkLifecycle(ctx context.Context, bucket string, s objstore.Settings) {
	if s.Unknown["Expiry"] != nil {
		return
	}
	var err error
	if rules, _ := s.RulesTaking(segment.CanMatchLiveKey); rules != "" {
		err = a.raiseLifecycleAlarm(ctx, bucket, rules)
	} else {
		err = a.endLifecycleAlarm(ctx, bucket)
	}
	if err != nil {
		a.Logger.Warn("could not update the lifecycle alarm", "store", bucket, "error", err)
	}
}

func (a *Auditor) raiseLifecycleAlarm(ctx context.Context, bucket, rules string) error {
	a.lifecycle.safe.Delete(bucket)
	return a.lifecycle.expiring.raise(ctx, bucket, a.Clock(), func(ctx context.Context) error {
		a.Logger.Error("a lifecycle rule deletes or archives live objects; remove it", "store", bucket, "rules", rules)
		return a.Catalog.Audit(ctx, lostrows.LifecycleEvent, bucket, fmt.Sprintf("a lifecycle rule of %s deletes or archives live objects (%s); remove it now, or limit it to other prefixes", bucket, rules))
	})
}

func (a *Auditor) endLifecycleAlarm(ctx context.Context, bucket string) error {
	if _, safe := a.lifecycle.safe.Load(bucket); safe {
		return nil
	}
	raised, err := a.lifecycleAlarmRaised(ctx, bucket)
	if err != nil {
		return err
	}
	if raised {
		if err := a.Catalog.Audit(ctx, lostrows.LifecycleClearedEvent, bucket, "no lifecycle rule takes live objects any more; strandline fsck shows whether any were deleted"); err != nil {
			return err
		}
	}
	a.lifecycle.expiring.clear(bucket)
	a.lifecycle.safe.Store(bucket, true)
	return nil
}

// lifecycleAlarmRaised also finds the alarm of an earlier process, if it is among the latest events.
// An older one ends after a day.
func (a *Auditor) lifecycleAlarmRaised(ctx context.Context, bucket string) (raised bool, _ error) {
	if a.lifecycle.expiring.has(bucket) {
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
		if e.Subject == bucket && (e.Kind == lostrows.LifecycleEvent || e.Kind == lostrows.LifecycleClearedEvent) {
			raised = e.Kind == lostrows.LifecycleEvent
		}
	}
	return raised, nil
}
