package check

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/recovery/lostrows"
	"github.com/strandline/strandline/segment"
)

// rebuilt finds out whether an existing slot is one that the last rebuild did not find.
func (x *Explainer) rebuilt(ctx context.Context, f *KeyFacts) error {
	if f.key.Kind != segment.KeySlot || f.Chain == nil || !f.Chain.Closed || !f.exists() {
		return nil
	}
	row, err := x.Catalog.Chain(ctx, f.key.Chain)
	if err != nil {
		return err
	}
	if f.afterFence = lostrows.FollowsFence(&row, f.key.ID); f.key.ID >= row.Trimmed {
		return nil
	}
	wanted, err := lostrows.FindWanted(ctx, x.Catalog, f.key.Chain)
	if err != nil {
		return err
	}
	for _, class := range slices.Sorted(maps.Keys(x.Classes)) {
		if f.hasLostRows, err = wanted.MayBeIn(ctx, x.Classes[class], f.Key); err != nil || f.hasLostRows {
			return err
		}
	}
	return nil
}

// slotIs explains a slot by its chain's cursors.
func (f *KeyFacts) slotIs(e *Explanation) {
	c, id := f.Chain, f.key.ID
	if c == nil {
		if f.exists() {
			e.is(NotOurs, "a slot of chain %s, which the catalog does not have: was it rolled back, or is this another deployment's bucket?", f.key.Chain)
			e.next("it is never modified or deleted; run strandline fsck to compare the catalog with the bucket")
		}
		return
	}
	deleted, inUse := slotRange(1, c.Trimmed), slotRange(c.Rewritten, c.AbsorbedEnd)
	if f.kept {
		inUse += "; kept: this one"
	}
	if f.kept && id < c.Trimmed {
		deleted += ", except this one"
	}
	e.why("this is slot %d of chain %s; slots deleted: %s; marked for deletion: %s; no longer needed: %s; after those: %s", id, c.Chain,
		deleted, slotRange(c.Trimmed, c.Condemned), slotRange(c.Condemned, c.Rewritten), inUse)
	if s := f.Slot; s != nil {
		e.why("absorbed as segment %s, rows %s of the chain, written under term %d by owner %s, sealed %s", s.UUID, s.rows(), s.Term, s.Owner, relative(f.Now, s.Sealed))
	}
	switch {
	case id >= c.AbsorbedEnd:
		f.aheadIs(e)
	case f.kept:
		f.named(e)
		f.keptIs(e)
	case id < c.Trimmed:
		f.trimmedIs(e)
	default:
		f.named(e)
		f.standingIs(e)
	}
}

// slotRange formats the slots in [first, end).
func slotRange(first, end segment.ID) string {
	switch {
	case end <= first:
		return "none"
	case end == first+1:
		return fmt.Sprintf("%d", first)
	}
	return fmt.Sprintf("%d to %d", first, end-1)
}

func (s *SlotFact) rows() string {
	if s.Next <= s.First {
		return "none"
	}
	return fmt.Sprintf("%d to %d", s.First, s.Next-1)
}

// aheadIs explains a position that nobody absorbed yet.
func (f *KeyFacts) aheadIs(e *Explanation) {
	c := f.Chain
	switch {
	case f.afterFence:
		e.is(NotOurs, "it follows a rebuild's closing fence, so the bucket had lost the shard's newest slots; no auditor deletes it")
		e.next("put back any copies of the slots before it, and run strandline rebuild to recover its rows; rows that you have salvaged then exist twice")
		return
	case c.Closed && f.exists():
		e.is(NotOurs, "it is beyond the end of a closed chain, so it is never registered or deleted")
		e.next("its rows were never acknowledged as shared; recover them with strandline salvage on its writer's directory")
		return
	case c.Closed:
		e.is(NotAbsorbed, "not written: the chain is closed, and its last position is %d", c.AbsorbedEnd-1)
		return
	case f.exists():
		e.is(NotAbsorbed, "published but not yet registered in the catalog, so not yet part of the log")
	case f.Uploads > 0:
		e.is(NotAbsorbed, "an owner is publishing it")
	default:
		e.is(NotAbsorbed, "not written yet: the chain's next position is %d", c.AbsorbedEnd)
	}
	if f.Now.Before(c.LeaseEnd) {
		e.next("its owner %s (term %d, %s) absorbs it; its lease ends %s", c.Owner, c.Term, firstText(c.Address, "no address"), relative(f.Now, c.LeaseEnd))
		return
	}
	e.next("no writer is running (the lease ended %s): the auditor's absorb-check or the next owner will register it", relative(f.Now, c.LeaseEnd))
}

// trimmedIs explains a position below trimmed.
func (f *KeyFacts) trimmedIs(e *Explanation) {
	if !f.exists() {
		e.is(IsTrimmed, "its rows were compacted or expired, and it was deleted")
		e.next("nothing; to locate one of its rows: strandline explain STREAM POS")
		return
	}
	if f.hasLostRows {
		e.is(IsParked, "it may hold the only copy of lost rows, and is kept until they are trimmed or deleted")
		e.next("run strandline rebuild to recover them; rows that you have salvaged then exist twice")
		return
	}
	e.is(IsLeaked, "a stray upload that arrived after its position was deleted; it is not part of the log")
	e.next("the daily sweep of its chain deletes it once it is older than a read grace (%s); at once with strandline auditor --once --sweep", spanText(f.ReadGrace))
}

// keptIs explains a slot that its chain's cursors pass.
func (f *KeyFacts) keptIs(e *Explanation) {
	e.why("it is kept because it could not be compacted or deleted; the other slots are deleted as usual")
	switch {
	case f.marker(catalog.DutySettle) != nil:
		f.standingIs(e)
	case f.damagedIs(e):
	case f.LiveRefs > 0:
		e.is(OwesSettle, "it serves its rows until they are compacted")
	default:
		e.is(WaitsForTrim, "it is unreferenced, and is deleted after a read grace unless it may hold rows that a rebuild did not find")
	}
	if e.Situation == IsDamaged || e.Situation == IsMissing {
		e.next("before you accept a loss, check each writer's --dir for a valid copy: writer/%s", lostrows.CopyPath(f.key))
	}
	if check := f.marker(catalog.DutyTrimCheck); check != nil {
		e.next("the next check of whether it can be deleted: %s", check.when(f.Now))
	}
}

// standingIs explains a slot in [trimmed, absorbed_end).
func (f *KeyFacts) standingIs(e *Explanation) {
	c, id := f.Chain, f.key.ID
	settle, check := f.marker(catalog.DutySettle), f.marker(catalog.DutyTrimCheck)
	switch {
	case id < c.Condemned && !f.kept:
		f.condemnedIs(e, check)
	case f.damagedIs(e):
	case settle != nil && f.Slot != nil && f.Slot.Void:
		e.is(IsParked, "it was registered as void because it failed validation (%s); it may hold rows, so an operator must decide", firstText(settle.LastError, "no reason recorded"))
		e.next("examine it with strandline inspect; strandline accept-loss %s allows its deletion", f.Key)
	case settle != nil:
		e.is(OwesSettle, "it serves its rows until they are compacted")
		if at := settle.Due; f.Now.Before(at) || settle.LastError != "" {
			e.next("settle: %s; its other streams are still compacted", settle.when(f.Now))
		} else {
			e.next("it is compacted once the chain's slots reach --settle-age (default 10m) or --settle-bytes: the task is %s", settle.when(f.Now))
		}
		f.holders(e)
	case !f.exists():
		e.is(IsMissing, "it is missing but was never marked for deletion; no live row needs it, but something else is deleting from this bucket")
		e.next("check for a lifecycle rule or another user of the bucket")
	case id < c.Rewritten:
		e.is(WaitsForTrim, "its rows have been compacted, and it is no longer needed")
		if c.Condemned > c.Trimmed {
			e.next("earlier slots are deleted first, at the earliest %s; then it is marked for deletion and deleted one read grace (%s) later", relative(f.Now, c.CondemnedAt.Add(f.ReadGrace)), spanText(f.ReadGrace))
		}
		f.checkNext(e, check)
	default:
		e.is(WaitsForTrim, "it is unreferenced, and is kept until all earlier slots of its chain can be deleted")
		f.holders(e)
		f.checkNext(e, check)
	}
}

func (f *KeyFacts) condemnedIs(e *Explanation, check *MarkerFact) {
	gone := f.Chain.CondemnedAt.Add(f.ReadGrace)
	if f.exists() {
		e.is(IsCondemned, "it is unreferenced, and its final grace period began %s", relative(f.Now, f.Chain.CondemnedAt))
		e.next("deleted at the earliest %s (read grace %s after it was marked for deletion), by any auditor's trim-check", relative(f.Now, gone), spanText(f.ReadGrace))
	} else {
		e.is(IsTrimmed, "marked for deletion %s, and deleted; its chain's trimmed cursor advances next", relative(f.Now, f.Chain.CondemnedAt))
	}
	if f.LiveRefs > 0 {
		e.next("but %s still point to it, which blocks the trim-check; run strandline fsck", printable.Count(f.LiveRefs, "live ref"))
	}
	f.checkNext(e, check)
}

func (f *KeyFacts) checkNext(e *Explanation, check *MarkerFact) {
	if check != nil {
		e.next("the chain's trim-check: %s", check.when(f.Now))
	} else {
		e.next("no trim-check is queued for its chain: the next compaction or consumer acknowledgement schedules one")
	}
}

// holders says what keeps the chain's rewritten cursor from passing the slot.
func (f *KeyFacts) holders(e *Explanation) {
	c, id := f.Chain, f.key.ID
	if c.Owes != 0 && c.Owes < id {
		e.next("slot %d of the chain must be compacted first: %s", c.Owes, c.OwesBy.when(f.Now))
	}
	if f.Slot == nil {
		return
	}
	var slowest *segment.Consumer
	for i := range c.Consumers {
		if s := &c.Consumers[i]; slowest == nil || s.Cursor < slowest.Cursor {
			slowest = s
		}
	}
	if slowest != nil && slowest.Cursor+1 < f.Slot.Next {
		e.next("durable consumer %q is at seq %d and still needs it; it is kept, up to the auditor's size limit, until the consumer "+
			"acknowledges it or is deleted with strandline consumers rm", slowest.Name, slowest.Cursor)
	}
	if !c.Settles && id > c.WatermarkID {
		e.next("compaction is off for its epoch (--settle=false): it serves its rows until they expire; the watermark is %d", c.Watermark)
	}
}

func firstText(texts ...string) string {
	for _, t := range texts {
		if t != "" {
			return t
		}
	}
	return ""
}
