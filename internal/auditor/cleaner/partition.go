package cleaner

import (
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/kafka/stored/cleaned"
	"github.com/strandline/strandline/internal/kafka/stored/topic"
	"github.com/strandline/strandline/internal/kafka/stored/txn"
	"github.com/strandline/strandline/segment"
)

// sightingsPerLag is how finely rows are dated within a minimum lag.
const sightingsPerLag = 16

// Reason is why a partition is cleaned.
type Reason string

// The reasons.
const (
	NotDue    Reason = ""
	ByRatio   Reason = "dirty ratio"
	ByLag     Reason = "maximum lag"
	ByExpiry  Reason = "expired tombstones"
	ByAbort   Reason = "aborted rows"
	ByErasure Reason = "erased rows"
	// BySearch cleans only if the dirty rows include a tombstone.
	BySearch Reason = "tombstone deadline"
)

// Timing is one check of the partitions.
type Timing struct {
	// Now is the catalog's clock after their streams were read.
	Now time.Time
	// Next is the time until the next check.
	Next time.Duration
	// TombstoneLag is the maximum lag of a tombstone, whatever the topic's.
	TombstoneLag time.Duration
}

// Partition is one partition during one check. Call Observe, set Plan, call Schedule, and if it is
// due, Decide and Complete.
type Partition struct {
	Topic  *topic.Compacted
	Stream catalog.Stream
	cleaned.Progress
	// Eligible ends at the last row that has reached the minimum lag.
	Eligible cleaned.Sighting
	// Plan has the refs from the first live row up to Eligible, or up to the first one in a slot.
	Plan   catalog.Plan
	Reason Reason
	// After limits Plan to later rows. It is zero unless the reason is ByAbort or ByErasure.
	After    segment.Pos
	Outcomes Outcomes
	// Awaited are open transactions that stopped Decide. Another cleaning gains little until all have ended.
	Awaited []txn.Number
	// Err is why this cleaning failed.
	Err error

	target segment.Pos // where this cleaning should end
	decision
}

// Observe dates new rows, and sets a Reason that must not wait for them to be settled.
func (p *Partition) Observe(t Timing) {
	last := p.Stream.Last
	if last.Less(p.Stream.LiveFrom) { // no row is left
		p.Progress = cleaned.Progress{Through: p.Through, Offset: p.Offset, At: p.At, Version: p.Version}
		return
	}
	if !p.Through.Less(last) {
		return
	}
	if p.DirtySince.IsZero() || t.Now.Before(p.DirtySince) {
		p.DirtySince = t.Now
	}
	p.Eligible = p.date(cleaned.Sighting{Last: last, At: t.Now})
	switch age := t.Now.Add(t.Next).Sub; {
	case !p.Through.Less(p.Eligible.Last):
	case age(p.DirtySince) >= p.Topic.MaxLag:
		p.Reason = ByLag
	case p.Searched.Last.Less(p.Eligible.Last) && min(age(p.DirtySince), age(p.Searched.At)) >= t.TombstoneLag:
		p.Reason = BySearch
	}
}

// date records a sighting, and returns the newest one that has reached the minimum lag.
func (p *Partition) date(now cleaned.Sighting) cleaned.Sighting {
	lag := p.Topic.MinLag
	if lag == 0 {
		p.Seen = nil
		return now
	}
	if n := len(p.Seen); n == 0 || p.Seen[n-1].Last.Less(now.Last) && now.At.Sub(p.Seen[n-1].At) >= lag/sightingsPerLag {
		p.Seen = append(p.Seen, now)
	}
	for len(p.Seen) > 1 && now.At.Sub(p.Seen[1].At) >= lag {
		p.Seen = p.Seen[1:]
	}
	if now.At.Sub(p.Seen[0].At) < lag {
		return cleaned.Sighting{}
	}
	return p.Seen[0]
}

// PlanThrough is the last position that Plan has to cover.
func (p *Partition) PlanThrough() segment.Pos { return segment.Later(p.Through, p.Eligible.Last) }

// Schedule reports whether there is something to clean now. slot is the ref that ended Plan, or nil.
func (p *Partition) Schedule(now time.Time, slot *catalog.Ref) bool {
	if p.target = p.PlanThrough(); slot != nil && slot.PrevLast.Less(p.target) {
		p.target = segment.Later(p.Through, slot.PrevLast)
	}
	var clean, dirty int64
	for i := range p.Plan.Refs {
		r := &p.Plan.Refs[i]
		rest := bytesAfter(r, p.Through)
		if rest > 0 {
			rest = min(max(rest, p.RestBytes), r.Stored)
		}
		clean, dirty = clean+r.Stored-rest, dirty+rest-bytesAfter(r, p.target)
	}
	advances, expired := p.Through.Less(p.target), p.Removed.Less(p.Expired)
	unfinished := !p.DueSince.IsZero() && p.Reason == NotDue
	switch {
	case p.Reason == ByLag:
	case expired:
		p.Reason = ByExpiry
	case advances && (unfinished || float64(dirty) >= p.Topic.DirtyRatio*float64(clean+dirty)):
		p.Reason = ByRatio
	}
	if p.Reason == NotDue {
		p.DueSince = time.Time{}
	} else if p.DueSince.IsZero() {
		p.DueSince = now
	}
	if p.Reason == BySearch {
		return advances && p.Searched.Last.Less(p.target)
	}
	return p.Reason != NotDue && advances || expired
}

// bytesAfter estimates the stored size of a ref's rows after a position.
func bytesAfter(r *catalog.Ref, at segment.Pos) int64 {
	switch {
	case at.Less(r.FirstPos()):
		return r.Stored
	case at.Less(r.LastPos()):
		return 1 + int64(float64(r.Stored)*float64(r.Last-at.Seq)/float64(r.Last-r.First+1))
	}
	return 0
}

// Complete updates Progress after the partition's rewrite is committed, and reports whether memory
// ended the cleaning early. Tombstones stay for at least keep.
func (p *Partition) Complete(now, localNow time.Time, keep time.Duration) (more bool) {
	p.catchUp()
	all := !p.reached.Less(p.Eligible.Last)
	if more = !p.indexed; !more && (all || p.Reason != ByLag && p.Reason != BySearch) {
		p.DueSince = time.Time{}
	}
	if !p.marked {
		if p.indexed { // a search found no tombstone
			if p.Searched.Last = p.reached; all {
				p.Searched.At = p.Eligible.At
			}
		}
		return more
	}
	p.Through, p.Offset, p.At, p.Removed, p.RestBytes = p.reached, max(p.Offset, p.offset), now, p.Expired, 0
	if n := len(p.refs); n > 0 {
		p.RestBytes = bytesAfter(&p.Plan.Refs[n-1], p.Through)
	}
	p.Seen = slices.DeleteFunc(p.Seen, func(s cleaned.Sighting) bool { return !p.Through.Less(s.Last) })
	if !p.Through.Less(p.Plan.Stream.Last) {
		p.DirtySince = time.Time{}
	} else if all && p.Eligible.At.After(p.DirtySince) {
		p.DirtySince = p.Eligible.At
	}
	if p.newTombstones {
		p.AddTombstones(max(keep, p.Topic.DeleteRetention), localNow)
	}
	return more
}
