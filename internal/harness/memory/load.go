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
			t.loadMarkers(p)
		}
		return nil
	})
}

func (t *tx) loadChains(p *catalog.LoadPage) error {
	for i := range p.Chains {
		row := copyChain(&p.Chains[i])
		row.CondemnedAt, row.TransitSince = plain(row.CondemnedAt), plain(row.TransitSince)
		if err := t.putChain(&row); err != nil {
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
		hash, err := catalog.StreamHash(s.Name)
		if err != nil {
			return err
		}
		if hash != "" {
			t.streamHash.set(hashKey{hash, s.ID}, struct{}{})
		}
		s.Created = plain(s.Created)
		t.putStream(&streamRow{Stream: s.Stream, lastShard: s.Shard})
		t.lastStream = max(t.lastStream, s.ID)
	}
	for _, r := range p.Refs {
		t.putRef(&r)
	}
	return nil
}

func (t *tx) loadMarkers(p *catalog.LoadPage) {
	for _, group := range p.Markers {
		t.armAll(group.Duty, group.Markers, group.DueIn(t.now))
		if group.Reason == "" {
			continue
		}
		for _, m := range group.Markers {
			armed, _ := t.marker.get(markerKey{group.Duty, m.ID})
			parked := *armed
			parked.LastError = group.Reason
			t.putMarker(&parked)
		}
	}
}
