package backup

import (
	"slices"
	"time"
)

// MinKeep is how long every snapshot is kept, and so the least PruneOptions.Keep.
const MinKeep = 2 * time.Hour

// prunePolicy decides which snapshots to keep.
type prunePolicy struct {
	// newest is when the verified snapshot began. Ages count from there, so nothing expires after the source dies.
	newest time.Time
	// oldest is the ID of the snapshot that restores the start of the period. It is empty if none had finished by then.
	oldest string
}

// prunePlan has each manifest in one list.
type prunePlan struct {
	kept    []Entry
	bases   []Entry // expired, but a kept manifest is stored against it
	deleted []Entry
}

// plan takes the entries oldest first, and the IDs of those that an earlier prune expired.
//
// A round that began up to MaxRound before the newest snapshot may still be running, and rely on the
// snapshot before its start. That one is either within MinKeep or the last of its hour, so it is kept.
func (p prunePolicy) plan(entries []Entry, expired map[string]bool) (plan prunePlan) {
	hours, bases := map[int64]bool{}, map[string]bool{}
	var others []Entry
	for _, e := range slices.Backward(entries) {
		age, hour := p.newest.Sub(e.Began), e.Began.Truncate(time.Hour).Unix()
		lastOfHour := e.ID > p.oldest && !hours[hour]
		wanted := age <= MinKeep || lastOfHour || e.ID == p.oldest
		if expired[e.ID] || !wanted {
			others = append(others, e)
			continue
		}
		plan.kept = append(plan.kept, e)
		hours[hour], bases[e.Base] = true, true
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
