package auditor

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Up to release 0.5.0, a failover could lose the commit in which a teardown or reclaim retired refs,
// and keep the one that resolved its marker. Catalogs may still have such dead refs, which would keep
// their objects in the bucket forever. The dead-bytes scan retires them.

// pendingJobs records which markers a scan has found, so that it needs no query for each dead ref.
type pendingJobs map[catalog.MarkerRef]bool

// retireLeftovers retires those of refs that are dead and that no pending job will retire.
// The job that resolved its marker has already recorded the deletion in the bucket.
func (a *Auditor) retireLeftovers(ctx context.Context, refs []catalog.LiveRef, jobs pendingJobs) error {
	// A marker's absence counts only if it was read after the refs.
	maps.DeleteFunc(jobs, func(_ catalog.MarkerRef, pending bool) bool { return !pending })
	var leftovers []catalog.Ref
	for i := range refs {
		r := &refs[i]
		if !r.Dead(r.LiveFrom) {
			continue
		}
		pending, err := a.retirementPending(ctx, &r.Ref, jobs)
		if err != nil {
			return err
		}
		if !pending {
			leftovers = append(leftovers, r.Ref)
		}
	}
	if len(leftovers) == 0 {
		return nil
	}
	if err := a.Catalog.ArmWatchers(ctx, leftovers); err != nil {
		return err
	}
	_, err := a.Catalog.RetireRefs(ctx, leftovers)
	return err
}

func (a *Auditor) retirementPending(ctx context.Context, r *catalog.Ref, jobs pendingJobs) (_ bool, err error) {
	for _, job := range []catalog.MarkerRef{
		{Duty: catalog.DutyReclaim, ID: catalog.ChainID(r.Chain)},
		{Duty: catalog.DutyTeardown, ID: catalog.StreamID(r.StreamID)},
	} {
		if _, known := jobs[job]; !known {
			jobs[job], err = a.hasMarker(ctx, job.Duty, job.ID)
		}
		if err != nil || jobs[job] {
			return jobs[job], err
		}
	}
	return false, nil
}

// retireSlotLeftovers is retireLeftovers for the refs of all slots.
func (a *Auditor) retireSlotLeftovers(ctx context.Context, jobs pendingJobs, renew func() error) error {
	after := &catalog.Ref{Key: segment.SegPrefix}
	for {
		page, err := a.Catalog.RefsByKey(ctx, after, scanPage)
		if err != nil {
			return err
		}
		page = slices.DeleteFunc(page, func(r catalog.LiveRef) bool { return !strings.HasPrefix(r.Key, segment.SegPrefix) })
		if err := a.retireLeftovers(ctx, page, jobs); err != nil || len(page) < scanPage {
			return err
		}
		if err := renew(); err != nil {
			return err
		}
		after = &page[len(page)-1].Ref
	}
}
