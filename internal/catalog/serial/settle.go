package serial

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Window returns a batch of consecutive slots that are due to be settled, and their live refs.
func (c *Catalog) Window(ctx context.Context, chain segment.Chain, maxBytes int64) (catalog.Window, error) {
	return read(ctx, c, "Window", func(t tx) (w catalog.Window, err error) {
		w.Now, w.LiveFrom = t.Now(), map[int64]segment.Pos{}
		if w.Chain, err = t.Chain(chain); err != nil {
			return w, err
		}
		if w.Slots, err = t.windowSlots(chain, maxBytes); err != nil {
			return w, err
		}
		if len(w.Slots) == 0 {
			return w, nil
		}
		if w.PendingRefs, err = t.CountChainRefs(chain, w.Slots[0].First, catalog.DefaultWindowRefs); err != nil {
			return w, err
		}
		if maxBytes == math.MinInt64 { // the caller wants only the first slot and the count
			return w, nil
		}
		err = t.addWindowRefs(&w, cmp.Or(c.cfg.WindowRefs, catalog.DefaultWindowRefs))
		return w, err
	})
}

// windowSlots takes the first slot whatever its size.
func (t tx) windowSlots(chain segment.Chain, maxBytes int64) (slots []catalog.StandingSlot, err error) {
	var bytes int64
	err = t.DuePendingSlots(chain, func(s *catalog.StandingSlot) (stop bool) {
		bytes += s.Bytes
		if n := len(slots); n > 0 && (s.ID != slots[n-1].ID+1 || bytes > maxBytes) {
			return true
		}
		slots = append(slots, *s)
		return len(slots) == catalog.MaxWindowSlots
	})
	return slots, err
}

// addWindowRefs adds the live refs of whole slots. Once it has maxRefs, it ends the window before
// the next slot that has a live ref.
func (t tx) addWindowRefs(w *catalog.Window, maxRefs int) error {
	first, last := w.Slots[0].ID, w.Slots[len(w.Slots)-1].ID
	var current segment.ID
	err := t.SlotRefs(w.Chain.Chain, first, last, func(slot segment.ID, l *catalog.LiveRef) (stop bool) {
		if l.Dead(l.LiveFrom) {
			return false
		}
		if slot != current && len(w.Refs) >= maxRefs {
			w.Slots = w.Slots[:slot-first]
			return true
		}
		current = slot
		w.Refs = append(w.Refs, l.Ref)
		w.LiveFrom[l.StreamID] = l.LiveFrom
		return false
	})
	catalog.SortRefs(w.Refs)
	return err
}

// ResolveSettled resolves the settle markers of slots that no ref names any more.
func (c *Catalog) ResolveSettled(ctx context.Context, chain segment.Chain, markers []catalog.MarkerRef) (resolved int, err error) {
	markers = distinct(markers) // a slot's bytes leave the transit only once
	return write(ctx, c, "ResolveSettled", func(t tx) (int, error) {
		row, err := t.Chain(chain)
		if err != nil {
			return 0, err
		}
		ids, err := catalog.SettleSlots(chain, markers)
		if err != nil {
			return 0, err
		}
		finished, bytes, err := t.FinishSlots(chain, markers, ids)
		if err != nil {
			return 0, err
		}
		if finished == 0 {
			return 0, nil
		}
		row.TransitBytes -= bytes
		if row.TransitSince, err = t.FirstPendingSealed(chain); err != nil {
			return 0, err
		}
		if err := t.armTrimCheck(chain); err != nil {
			return 0, err
		}
		return finished, t.PutChain(&row)
	})
}

func distinct(markers []catalog.MarkerRef) []catalog.MarkerRef {
	seen := make(map[catalog.MarkerRef]bool, len(markers))
	return slices.DeleteFunc(slices.Clone(markers), func(m catalog.MarkerRef) bool {
		repeated := seen[m]
		seen[m] = true
		return repeated
	})
}

// PackWindow returns the packs that a pack-merge may take, and their live refs.
func (c *Catalog) PackWindow(ctx context.Context, chain segment.Chain, generation uint32, packs int) (catalog.PackWindow, error) {
	if packs <= 0 {
		return catalog.PackWindow{}, catalog.Invalid("PackWindow", "%d packs", packs)
	}
	maxPacks, maxRefs := catalog.PageSize(packs), cmp.Or(c.cfg.WindowRefs, catalog.DefaultPackWindowRefs)
	return read(ctx, c, "PackWindow", func(t tx) (w catalog.PackWindow, err error) {
		w.Now, w.LiveFrom = t.Now(), map[int64]segment.Pos{}
		if w.Chain, err = t.Chain(chain); err != nil {
			return w, err
		}
		keys, err := t.Packs(chain, generation, 2*maxPacks) // half of them may be too large
		if err != nil {
			return w, err
		}
		for _, key := range keys {
			if len(w.Packs) == maxPacks || len(w.Refs) >= maxRefs {
				break
			}
			if err := t.addPack(&w, key, maxRefs); err != nil {
				return w, err
			}
		}
		catalog.SortRefs(w.Refs)
		return w, nil
	})
}

// addPack adds a pack to the window, or lists it as passed if it alone has maxRefs live refs.
func (t tx) addPack(w *catalog.PackWindow, key string, maxRefs int) error {
	var live []catalog.LiveRef
	err := t.ObjectRefs(key, func(l *catalog.LiveRef) (stop bool) {
		if !l.Dead(l.LiveFrom) {
			live = append(live, *l)
		}
		return len(live) >= maxRefs
	})
	if err != nil {
		return err
	}
	if len(live) >= maxRefs {
		w.Passed = append(w.Passed, key)
		return nil
	}
	w.Packs = append(w.Packs, key)
	for i := range live {
		w.Refs = append(w.Refs, live[i].Ref)
		w.LiveFrom[live[i].StreamID] = live[i].LiveFrom
	}
	return nil
}
