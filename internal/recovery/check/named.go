package check

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/mirror"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/internal/recovery/witness"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// trimRecordsNamed is how many of a chain's newest trim records Named returns. Auditors merge the older ones.
const trimRecordsNamed = 16

// NamedObject is a key that a deployment may use.
type NamedObject struct {
	Key string
	// OnlyCopy means that it has live rows, and that no replica should have it.
	OnlyCopy bool
}

// Named visits the keys in the first standard bucket that a catalog knows of, without listing any bucket.
// A key can be visited twice, and those of records need not exist. For the journal's, see JournalLinks.
func Named(ctx context.Context, cat catalog.Catalog, visit func(NamedObject)) error {
	w := &walk{cat: cat, cfg: Config{}.withDefaults(), report: &Report{}}
	if err := w.cursors(ctx); err != nil {
		return err
	}
	epochs, err := cat.Topologies(ctx)
	if err != nil {
		return err
	}
	at := place{class: string(segment.ClassStandard)}
	w.classes = objstore.Classes{at.class: nil} // refs of other classes are skipped, and need no store
	for i := range epochs {
		w.classes[string(epochs[i].Class)] = nil
	}
	for k, err := range w.keyed(ctx, at) {
		if err != nil {
			return err
		}
		epoch := catalog.EpochIn(epochs, k.refs[0].Epoch)
		replicated := k.refs[0].Kind == catalog.RefSlot && epoch != nil && len(epoch.Buckets) > 1
		live := slices.ContainsFunc(k.refs, func(r catalog.LiveRef) bool { return !r.Dead(r.LiveFrom) })
		visit(NamedObject{Key: k.key, OnlyCopy: live && !replicated})
	}
	for slot, err := range w.slotRows(ctx, at) {
		if err != nil {
			return err
		}
		visit(NamedObject{Key: segment.SlotKey(slot.Chain, slot.ID)})
	}
	for _, row := range w.chains {
		visit(NamedObject{Key: segment.SlotKey(row.Chain, row.AbsorbedEnd)})
	}
	records, err := w.recordKeys(ctx)
	for _, key := range records {
		visit(NamedObject{Key: key})
	}
	return err
}

// recordKeys returns the keys that hold no rows.
func (w *walk) recordKeys(ctx context.Context) (keys []string, _ error) {
	for i := range uint64(witness.Keys) {
		keys = append(keys, witness.KeyAt(i))
	}
	for epoch := range w.epochs {
		keys = append(keys, segment.TopologyKey(epoch))
	}
	for _, row := range w.chains {
		window := segment.Key{Kind: segment.KeyProducerWindow, Chain: row.Chain}
		keys = append(keys, segment.HeadKey(row.Chain), segment.ProducersKey(row.Chain), window.String())
		for n := max(row.TrimJournal, trimRecordsNamed+1) - trimRecordsNamed; n <= row.TrimJournal; n++ {
			keys = append(keys, segment.TrimKey(row.Chain, n))
		}
	}
	table := w.cat.Mirror()
	if table.Known() != mirrortable.Enabled {
		return keys, nil
	}
	status, err := table.Status(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the mirror's status: %w", err)
	}
	for _, key := range status.Keys {
		keys = append(keys, mirror.KeyObject(key.ID))
	}
	return keys, nil
}
