package settle

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Limits of a window that Drain builds itself, at one query per slot.
const (
	drainSlots = 1000
	drainRefs  = 50_000
)

// Drain is RunOnce for a chain whose slots up to through hold deleted rows that are due
// for removal. It ignores SettleAge, and also works in a topology that does not settle.
func (s *Settler) Drain(ctx context.Context, chain segment.Chain, through segment.ID, owner string) (Report, error) {
	now := *s
	now.cfg.SettleBytes = -1
	now.Catalog = draining{s.Catalog, through}
	return now.RunOnce(ctx, chain, owner)
}

// draining is a catalog whose windows are the slots to drain.
type draining struct {
	catalog.Catalog
	through segment.ID
}

func (d draining) Window(ctx context.Context, c segment.Chain, maxBytes int64) (catalog.Window, error) {
	w, err := d.Catalog.Window(ctx, c, maxBytes)
	switch {
	case err != nil:
	case w.Chain.TransitBytes == 0:
		err = d.addUnmarked(ctx, &w, maxBytes)
	case len(w.Slots) > 0 && w.Slots[0].ID > d.through:
		w.Slots, w.Refs = nil, nil
	}
	return w, err
}

// addUnmarked fills an empty window with the first slots that have live refs, in a
// topology where slots get no settle marker. Resolving or postponing the markers it
// names has no effect.
func (d draining) addUnmarked(ctx context.Context, w *catalog.Window, maxBytes int64) error {
	c := w.Chain.Chain
	w.LiveFrom = map[int64]segment.Pos{}
	// A slot before the rewritten cursor has refs only if it is kept.
	for id := min(w.Chain.Rewritten, d.through); id <= d.through && len(w.Slots) < drainSlots && len(w.Refs) < drainRefs; id++ {
		refs, err := d.Liveness(ctx, segment.SlotKey(c, id))
		if err != nil {
			return err
		}
		var live []catalog.Ref
		for i := range refs {
			if r := &refs[i]; !r.Dead(r.LiveFrom) {
				live = append(live, r.Ref)
				w.LiveFrom[r.StreamID] = r.LiveFrom
				maxBytes -= r.Stored
			}
		}
		if maxBytes < 0 && len(w.Slots) > 0 {
			break
		}
		if len(live) > 0 {
			marker := catalog.Marker{MarkerRef: catalog.MarkerRef{Duty: catalog.DutySettle, ID: catalog.SettleID(c, id)}}
			w.Slots = append(w.Slots, catalog.StandingSlot{SlotRow: catalog.SlotRow{Chain: c, ID: id}, Marker: marker})
			w.Refs = append(w.Refs, live...)
		}
	}
	return nil
}
