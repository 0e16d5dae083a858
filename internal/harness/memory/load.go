package memory

import (
	"context"
	"iter"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Load implements catalog.Loader.
func (c *Catalog) Load(ctx context.Context, pages iter.Seq[*catalog.LoadPage]) error {
	return c.write(ctx, "Load", func(t *tx) error {
		used := t.lastStream != 0
		for range t.slot.all() {
			used = true
		}
		if used {
			return catalog.Conflict("Load", "catalog", "empty", "in use")
		}
		for p := range pages {
			if err := t.loadChains(p); err != nil {
				return err
			}
			if err := t.loadStreams(p); err != nil {
				return err
			}
			if err := t.loadMarkers(p); err != nil {
				return err
			}
		}
		return nil
	})
}

func (t *tx) loadChains(p *catalog.LoadPage) error {
	for i := range p.Chains {
		row := copyChain(&p.Chains[i])
		row.CondemnedAt, row.TransitSince = plain(row.CondemnedAt), plain(row.TransitSince)
		if err := t.PutChain(&row); err != nil {
			return err
		}
	}
	for _, r := range p.Terms {
		t.term.set(termKey{r.Chain, r.Term}, &r)
	}
	for _, s := range p.Slots {
		s.Sealed = plain(s.Sealed)
		t.putSlot(&slotRow{SlotRow: s.SlotRow, key: segment.SlotKey(s.Chain, s.ID), owed: s.Pending})
	}
	return nil
}

func (t *tx) loadStreams(p *catalog.LoadPage) error {
	for _, s := range p.Streams {
		s.Created = plain(s.Created)
		if err := t.InsertStreams([]*catalog.Stream{&s.Stream}, s.Shard); err != nil {
			return err
		}
	}
	for _, r := range p.Refs {
		t.putRef(&r)
	}
	return nil
}

func (t *tx) loadMarkers(p *catalog.LoadPage) error {
	for _, group := range p.Markers {
		if err := t.ArmAll(group.Duty, group.Markers, group.DueIn(t.now)); err != nil {
			return err
		}
		if group.Reason == "" {
			continue
		}
		for _, m := range group.Markers {
			t.updateMarker(group.Duty, m.ID, func(parked *markerRow) { parked.LastError = group.Reason })
		}
	}
	return nil
}
