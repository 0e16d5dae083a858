package lostrows

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const lossKeys = statetable.Rebuild + "slots/"

// LossKey is the state record that lists a chain's lost slots. It exists if a rebuild has missed any of the chain's rows.
func LossKey(chain segment.Chain) string { return lossKeys + chain.String() }

// FollowsFence reports whether a position is after a rebuild's closing fence. That rebuild did not
// find a slot there, and the next one recovers its rows.
func FollowsFence(chain *catalog.ChainRow, id segment.ID) bool {
	return chain.Rebuilt() && id >= chain.AbsorbedEnd
}

// Wanted is the rows of a chain that the next rebuild would recover from a slot that was put back.
type Wanted struct {
	lost []catalog.Ref
	// ranges can also have rows of streams that the rebuild did not find, and that have no lost ref.
	ranges  []Salvageable
	streams catalog.Catalog
}

// FindWanted reads the losses of a chain that no operator has accepted.
func FindWanted(ctx context.Context, cat catalog.Catalog, chain segment.Chain) (w Wanted, _ error) {
	lost, err := All(ctx, cat, chain)
	if err != nil {
		return w, err
	}
	w.lost = slices.DeleteFunc(slices.Clone(lost), func(r catalog.Ref) bool { return isAccepted(&r) })
	ranges, err := loadSalvageable(ctx, cat, chain)
	if err != nil {
		return w, err
	}
	w.ranges, w.streams = withoutAccepted(ranges, lost), cat
	if len(w.lost)+len(w.ranges) == 0 {
		return w, nil
	}
	accepted, err := WasAccepted(ctx, cat, chain)
	if accepted {
		return Wanted{}, nil
	}
	return w, err
}

// MayBeIn reports whether any copy of a slot has wanted rows, or is unreadable while there are lost refs.
func (w *Wanted) MayBeIn(ctx context.Context, set objstore.Set, key string) (bool, error) {
	if len(w.lost) == 0 && len(w.ranges) == 0 {
		return false, nil
	}
	for tail, err := range objread.EveryFooter(ctx, set, objread.Object{Key: key}) {
		found := false
		if objread.IsDamaged(err) {
			found, err = len(w.lost) > 0, nil // its seqs are unknown, and the read itself may have been faulty
		} else if err == nil {
			found, err = w.isIn(ctx, tail.Footer)
		}
		if found || err != nil {
			return found, err
		}
	}
	return false, nil
}

func (w *Wanted) isIn(ctx context.Context, footer *segment.Footer) (bool, error) {
	slot := footer.Slot
	if slot == nil {
		return false, nil
	}
	if slices.ContainsFunc(w.lost, func(r catalog.Ref) bool { return r.First < slot.Next && slot.Base <= r.Last }) {
		return true, nil
	}
	for i := range footer.Chunks {
		chunk := &footer.Chunks[i]
		overlaps := func(s Salvageable) bool { return chunk.First < s.Next && s.First <= chunk.Last }
		if chunk.Stream == "" || !slices.ContainsFunc(w.ranges, overlaps) {
			continue
		}
		if live, err := w.isLive(ctx, chunk); live || err != nil {
			return live, err
		}
	}
	return false, nil
}

// isLive reports whether the catalog has no delete or trim of a chunk's last row.
func (w *Wanted) isLive(ctx context.Context, chunk *segment.Chunk) (bool, error) {
	stream, err := w.streams.Stream(ctx, chunk.Stream)
	if errors.Is(err, catalog.ErrNotFound) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	return !segment.Pos{Epoch: chunk.Epoch, Seq: chunk.Last}.Less(stream.LiveFrom), nil
}

// listRestored returns the stored slots that the cursors do not cover, in the chains where a rebuild has missed rows.
func listRestored(ctx context.Context, cat catalog.Catalog, classes objstore.Classes) (restored []segment.Key, _ error) {
	records, err := catalog.AllState(ctx, cat, lossKeys)
	if err != nil || len(records) == 0 {
		return nil, err
	}
	epochs, err := cat.Topologies(ctx)
	if err != nil {
		return nil, err
	}
	for i := range records {
		chain, err := catalog.ParseChainID(strings.TrimPrefix(records[i].Key, lossKeys))
		if err != nil {
			return nil, err
		}
		set, _, err := bucketsOf(classes, epochs, chain)
		if err != nil {
			return nil, err
		}
		row, err := cat.Chain(ctx, chain)
		if err != nil {
			return nil, err
		}
		slots, err := listUncovered(ctx, set, &row)
		if err != nil {
			return nil, fmt.Errorf("look for restored slots of chain %s: %w", chain, err)
		}
		restored = append(restored, slots...)
	}
	return restored, nil
}

func listUncovered(ctx context.Context, set objstore.Set, chain *catalog.ChainRow) (slots []segment.Key, _ error) {
	for _, store := range set {
		for info, err := range store.List(ctx, segment.SlotPrefix(chain.Chain), "") {
			if err != nil {
				return nil, err
			}
			key, err := segment.ParseKey(info.Key)
			if err != nil || key.Kind != segment.KeySlot {
				continue
			}
			if key.ID < chain.Trimmed || FollowsFence(chain, key.ID) {
				slots = append(slots, key)
			}
		}
	}
	return slots, nil
}
