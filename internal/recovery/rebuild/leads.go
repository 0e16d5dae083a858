package rebuild

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/strandline/strandline/internal/base/printable"
	"github.com/strandline/strandline/internal/bucket/objcopy"
	"github.com/strandline/strandline/internal/recovery/journal"
	"github.com/strandline/strandline/segment"
)

// A store can omit existing objects from a listing. What a scan found shows where to look for them.

// evidence is what a report knows about the objects that its scan did not list.
type evidence struct {
	records   []string // that chains and epochs normally have
	nextSlots []string // of the open chains
	parts     []string // of incomplete journal entries
	published time.Time
}

// Doubt returns why a read could lack rows or return deleted ones, or "".
func (r *Report) Doubt() string {
	for _, damaged := range r.Damaged {
		if k, _ := segment.ParseKey(damaged.Key); k.Kind != segment.KeySlot && k.Kind != segment.KeyStream && k.Kind != segment.KeyPack {
			return fmt.Sprintf("the record %s is damaged (%s)", damaged.Key, damaged.Reason)
		}
	}
	if r.LostRecord() {
		return "a record of deletes is missing"
	}
	if r.Incomplete() {
		m := r.Missing[0]
		owner := fmt.Sprintf("shard %d", m.Shard)
		if m.IsKnownLoss() {
			owner = fmt.Sprintf("stream %q", m.Stream)
		}
		return fmt.Sprintf("%s lacks rows from %s (%s)", owner, segment.Pos{Epoch: m.Epoch, Seq: m.First}, m.Reason)
	}
	if !r.Verified {
		return "rows were deleted, and the bucket does not record how many"
	}
	return ""
}

// IsKnownLoss reports whether a named stream certainly had the rows.
func (m Missing) IsKnownLoss() bool { return m.Stream != "" && !m.Possible }

// Expected returns the keys whose absence no other object would reveal, such as each shard's next slot.
func (r *Report) Expected() []string { return slices.Concat(r.evidence.records, r.evidence.nextSlots) }

// PublishedUntil is a time before which every open shard's acknowledged rows were found. It is zero
// if some shard has no slot with rows.
func (r *Report) PublishedUntil() time.Time { return r.evidence.published }

// Leads returns where the missing rows and records would be if only the listing lacked them.
func (r *Report) Leads() (leads objcopy.Leads) {
	if r.Doubt() == "" && len(r.Damaged) == 0 {
		return leads
	}
	leads.Keys, leads.Prefixes = slices.Clone(r.evidence.parts), []string{segment.JournalPrefix}
	for _, damaged := range r.Damaged {
		leads.Keys = append(leads.Keys, damaged.Key)
	}
	for i := range r.Missing {
		m := &r.Missing[i]
		leads.Keys = append(leads.Keys, m.Key)
		leads.Prefixes = append(leads.Prefixes, segment.SlotPrefix(m.chain()), segment.PackChainPrefix(m.chain()))
		if m.Stream != "" {
			leads.Prefixes = append(leads.Prefixes, segment.StreamPrefix(m.Stream))
		}
	}
	leads.Keys = slices.DeleteFunc(leads.Keys, func(key string) bool {
		_, err := segment.ParseKey(key)
		return err != nil
	})
	return leads
}

// gatherEvidence must precede removeFence.
func (r *run) gatherEvidence() {
	e := &r.report.evidence
	var newestRows []time.Time
	for _, c := range r.ordered {
		if c.headETag == "" {
			e.records = append(e.records, segment.HeadKey(c.Chain))
		}
		if c.beforeFence != nil {
			e.nextSlots = append(e.nextSlots, segment.SlotKey(c.Chain, c.beforeFence.AbsorbedEnd))
			newestRows = append(newestRows, c.newestRow())
		}
	}
	if len(newestRows) > 0 {
		e.published = slices.MinFunc(newestRows, time.Time.Compare)
	}
	for i := range r.epochs {
		if _, found := r.recorded[r.epochs[i].Epoch]; !found {
			e.records = append(e.records, segment.TopologyKey(r.epochs[i].Epoch))
		}
	}
	for _, rec := range r.records {
		complete, applied := r.links.Complete(rec.Key)
		if rec.Kind != segment.KeyJournal || !applied || complete {
			continue
		}
		for _, part := range []uint32{0, uint32(rec.ID) + 1, journal.CheckpointPart} {
			e.parts = append(e.parts, segment.JournalKey(rec.Revision, rec.N, part))
		}
	}
}

// newestRow is when the last row in a chain's slots arrived. The time of a slot's seal would not do,
// because a new owner seals mirrored rows long after they were acknowledged.
func (c *chain) newestRow() time.Time {
	for i := len(c.history) - 1; i >= 0; i-- {
		o := c.slots[c.history[i].ID]
		if c.history[i].Void || o == nil || o.slot == nil || len(o.pieces) == 0 {
			continue
		}
		var newest int64
		for j := range o.pieces {
			newest = max(newest, o.pieces[j].MaxTime)
		}
		return time.Unix(0, min(newest, o.slot.Sealed))
	}
	return time.Time{}
}

// findOmitted follows the leads of a scan, and reports whether the next scan will have more objects.
func (r *run) findOmitted(ctx context.Context) (found bool, _ error) {
	if r.Scratch || r.ForReading { // a view has only what it lists
		return false, nil
	}
	leads := r.report.Leads()
	leads.Keys = append(leads.Keys, r.report.evidence.records...)
	r.addMirrorLeads(&leads)
	records := map[string]bool{}
	for _, key := range r.mirrorKeys {
		records[key] = true
	}
	for _, rec := range r.records {
		records[rec.name] = true
	}
	known := func(key string) bool {
		k, err := segment.ParseKey(key)
		if c := r.chains[k.Chain]; k.Kind == segment.KeySlot && c != nil && c.slots[k.ID] != nil { // this run may have written it
			return true
		}
		return err != nil || records[key] || r.objects[key] != nil || k.Kind == segment.KeyWitness
	}
	for _, b := range r.buckets {
		if !b.primary { // closeChain looks for slots in every bucket
			continue
		}
		keys, err := r.searched(b).Find(ctx, leads, known)
		if err != nil {
			return false, err
		}
		b.omitted, found = append(b.omitted, keys...), found || len(keys) > 0
	}
	return found, nil
}

func (r *run) searched(b *bucket) objcopy.Search {
	return objcopy.Search{Store: b.Store, Concurrency: r.Concurrency}
}

// addOmitted adds the objects that an earlier scan found by name, and that the listing still lacks.
func (r *run) addOmitted(ctx context.Context, b *bucket, unseen []string) error {
	found, err := r.searched(b).Lookup(ctx, unseen)
	if err != nil || len(found) == 0 {
		return err
	}
	for i := range found {
		r.addListed(b, &found[i])
	}
	r.note("The listing of %s omits %s, such as %s. They were read by name, but others may be missed; %s.",
		b.Name(), printable.Count(len(found), "existing object"), found[0].Key, objcopy.OmittedAdvice)
	return nil
}
