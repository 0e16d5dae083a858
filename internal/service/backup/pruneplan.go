package backup

import (
	"slices"
	"time"
)

// keepAllFor is how long every snapshot is kept, whatever PruneOptions.Keep is.
const keepAllFor = 2 * time.Hour

// prunePolicy decides which snapshots to keep.
type prunePolicy struct {
	// newest is when the verified snapshot began. Ages count from there, so nothing expires after the source dies.
	newest time.Time
	now    time.Time
	keep   time.Duration
}

// prunePlan has each manifest in one list.
type prunePlan struct {
	kept    []Entry
	bases   []Entry // expired, but a kept manifest is stored against it
	deleted []Entry
}

// plan takes the entries oldest first, and the IDs of those that an earlier prune expired.
func (p prunePolicy) plan(entries []Entry, expired map[string]bool) (plan prunePlan) {
	// A round that began before the newest one may still be running, and rely on the snapshot before its start.
	roundMayNeedOne := p.now.Sub(p.newest) < MaxRound
	hours, bases := map[int64]bool{}, map[string]bool{}
	var others []Entry
	for _, e := range slices.Backward(entries) {
		age, hour := p.newest.Sub(e.Began), e.Began.Truncate(time.Hour).Unix()
		lastOfHour := age <= p.keep && !hours[hour]
		wanted := age <= keepAllFor || lastOfHour || roundMayNeedOne
		if expired[e.ID] || !wanted {
			others = append(others, e)
			continue
		}
		plan.kept = append(plan.kept, e)
		hours[hour], bases[e.Base] = true, true
		roundMayNeedOne = roundMayNeedOne && age <= MaxRound
	}
	for _, e := range others {
		if bases[e.ID] {
			plan.bases = append(plan.bases, e)
		} else {
			plan.deleted = append(plan.deleted, e)
		}
	}
	return plan
}

// isOld reports whether something was stored before any running round began. An unknown time is not old.
func (p prunePolicy) isOld(stored time.Time) bool {
	return !stored.IsZero() && p.newest.Sub(stored) > MaxRound
}
