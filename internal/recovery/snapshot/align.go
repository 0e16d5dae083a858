package snapshot

import (
	"context"
	"slices"
	"sync"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/segment"
)

// alignWithJournal deals with the journal records that were written during the last listing of slots.
//
// If one changed a topic, the late slots may have rows of a topic that the snapshot lacks. Waiting for a
// listing without such a change could take forever. So the round adopts those records and lists the slots
// again. Only the adopted records can then need the late slots, and each chain can end before its first
// row that follows a further change.
func (r *round) alignWithJournal(ctx context.Context) error {
	var adopted []Object
	for range maxAttempts {
		listed, err := r.listJournal(ctx)
		if err != nil || slices.Equal(listed, r.journal) {
			return err
		}
		r.busy = true
		if err := r.readNotes(ctx, listed); err != nil {
			return err
		}
		aligned, err := r.align(ctx, listed, adopted)
		if err != nil || aligned {
			return err
		}
		adopted, r.journal = without(listed, r.journal), listed
		if err := r.listSlotsAgain(ctx); err != nil {
			return err
		}
	}
	return unstable("the recovery journal kept changing")
}

// align reports whether the snapshot can do without the later records of a listing. It may drop late slots for that.
func (r *round) align(ctx context.Context, listed, adopted []Object) (bool, error) {
	later := without(listed, r.journal)
	someDeleted := slices.ContainsFunc(r.journal, func(o Object) bool { return r.notes[o] == nil })
	if someDeleted || r.requiresAny(later) {
		return false, nil
	}
	ends, err := r.findEnds(ctx, r.topicChanges(later))
	if err != nil || len(ends) == 0 {
		return err == nil, err
	}
	if len(adopted) == 0 {
		return false, nil // any record, head or producer table may need the late slots
	}
	epochs, _ := r.settings()
	needed := false
	err = r.visitJournal(ctx, adopted, func(_ Object, record *journal.Record) {
		needed = needed || ends.excludeRowsOf(record, epochs)
	})
	if err != nil || needed || ends.precede(newestEpoch(r.earlySlots)) {
		return false, err
	}
	r.lateSlots = slices.DeleteFunc(r.lateSlots, ends.excludeSlot)
	return true, nil
}

// requiresAny reports whether the journal's listing skipped a record that others need, or a feature was first used after it.
func (r *round) requiresAny(later []Object) bool {
	required, features := map[witness.Entry]bool{}, map[string]bool{}
	for _, o := range r.journal {
		for _, number := range r.notes[o].requires {
			required[witness.Entry{Generation: entryOf(o).Generation, Number: number}] = true
		}
		for _, feature := range r.notes[o].features {
			features[feature] = true
		}
	}
	for _, o := range later {
		addsFeature := slices.ContainsFunc(r.notes[o].features, func(feature string) bool { return !features[feature] })
		// After a checkpoint, older records may have been deleted before the listing reached them.
		if required[entryOf(o)] || addsFeature || endsCheckpoint(o) {
			return true
		}
	}
	return false
}

// chainEnds has, for some chains, the first slot that the snapshot must omit.
type chainEnds map[segment.Chain]*segment.Slot

func (r *round) findEnds(ctx context.Context, changes *topicChanges) (chainEnds, error) {
	ends := chainEnds{}
	if changes.empty() {
		return ends, nil
	}
	var mu sync.Mutex
	err := objcopy.Each(ctx, r.opts.Concurrency, slices.Values(r.lateSlots), func(ctx context.Context, o Object) error {
		footer, err := r.readSlotFooter(ctx, o)
		if err != nil || !slices.ContainsFunc(footer.Chunks, changes.mayPrecede) {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		if !ends.excludeSlot(o) {
			ends[footer.Slot.Chain] = footer.Slot
		}
		return nil
	})
	return ends, err
}

func (e chainEnds) excludeSlot(o Object) bool {
	key := o.Parsed()
	return e[key.Chain] != nil && key.ID >= e[key.Chain].ID
}

// precede reports whether a chain before an epoch would be incomplete.
func (e chainEnds) precede(epoch segment.Epoch) bool {
	for chain := range e {
		if chain.Epoch < epoch {
			return true
		}
	}
	return false
}

// excludeRowsOf reports whether a record shows rows of an omitted slot, which a rebuild would report as missing.
func (e chainEnds) excludeRowsOf(record *journal.Record, epochs []catalog.Topology) (excluded bool) {
	reaches := func(chain segment.Chain, next segment.Seq) {
		excluded = excluded || e[chain] != nil && next > e[chain].Base
	}
	for i := range record.Chains {
		reaches(record.Chains[i].Chain, record.Chains[i].NextSeq)
	}
	for i := range record.Slots {
		reaches(record.Slots[i].Chain, record.Slots[i].Next)
	}
	for i := range record.Kept {
		reaches(record.Kept[i].Chain, record.Kept[i].Next)
	}
	for i := range record.Spans {
		reaches(record.Spans[i].Chain, record.Spans[i].Last+1)
	}
	for _, covered := range record.Covers {
		reaches(covered.Chain, covered.Next)
	}
	if record.Cut != nil {
		for _, start := range record.Cut.Starts {
			reaches(start.Chain, start.Next)
		}
	}
	for _, stream := range record.Streams {
		epoch := catalog.EpochIn(epochs, stream.Last.Epoch)
		if epoch != nil && epoch.Shards > 0 {
			reaches(segment.Chain{Epoch: epoch.Epoch, Shard: segment.ShardOf(stream.Name, epoch.Shards)}, stream.Last.Seq+1)
		} else if stream.Last.Epoch != 0 {
			return true // its shard is unknown
		}
	}
	return excluded
}
