package objread

import (
	"errors"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Identity fails for a valid footer that is not the wanted object's. A slot's key does not identify
// it: once a bucket has lost the slot, a replaced writer's delayed upload can take the key.
type Identity func(*segment.Footer) error

// Check accepts any footer if the identity is nil.
func (id Identity) Check(f *segment.Footer) error {
	if id == nil {
		return nil
	}
	return id(f)
}

var errReplaced = errors.New("it does not match the slot registered in the catalog")

// slotWhere accepts the slots that match, and reports the others as replaced.
func slotWhere(matches func(*segment.Footer) bool) Identity {
	return func(f *segment.Footer) error {
		if f.Slot == nil {
			return &segment.CorruptionError{Reason: "the footer is not a slot's"}
		}
		if matches(f) {
			return nil
		}
		return &segment.CorruptionError{
			Reason: fmt.Sprintf("it holds segment %s (digest %016x)", f.Slot.UUID, f.Slot.Digest), Err: errReplaced,
		}
	}
}

// Registered identifies the slot of a catalog row that is not void.
func Registered(row *catalog.SlotRow) Identity {
	return slotWhere(func(f *segment.Footer) bool { return f.Slot.UUID == row.UUID && f.Slot.Digest == row.Digest })
}

// Linked identifies the segment that a chain's row or the next slot links to. The UUID is not enough,
// because a takeover can publish the mirrored part of a segment that its writer uploads whole.
func Linked(uuid segment.UUID, next segment.Seq) Identity {
	return slotWhere(func(f *segment.Footer) bool { return f.Slot.UUID == uuid && f.Slot.Next == next })
}

// Serving identifies the object of a ref. Only a slot's key can hold other rows.
func Serving(ref *catalog.Ref) Identity {
	if !ref.IsSlot() {
		return nil
	}
	return slotWhere(func(f *segment.Footer) bool {
		return slices.ContainsFunc(f.Chunks, func(c segment.Chunk) bool { return MatchesRef(&c, ref) })
	})
}

// MatchesRef reports whether a chunk can be the one that a ref was registered with.
func MatchesRef(c *segment.Chunk, ref *catalog.Ref) bool {
	if !ref.IsSlot() {
		return true
	}
	return c.Stream == ref.Stream && c.Sum == ref.Sum
}

// SlotAt accepts any slot that was written for a position. Any other object there is corrupt.
func SlotAt(c segment.Chain, id segment.ID) Identity {
	return func(f *segment.Footer) error {
		if f.Kind != segment.ObjSlot || f.Slot == nil {
			return &segment.CorruptionError{Reason: "the footer is not a slot's"}
		}
		if f.Slot.Chain != c || f.Slot.ID != id {
			return &segment.CorruptionError{Reason: fmt.Sprintf("the footer is that of position %d of chain %s", f.Slot.ID, f.Slot.Chain)}
		}
		return nil
	}
}

// StoredAt is SlotAt for the key of any object with a footer.
func StoredAt(k segment.Key) Identity {
	return func(f *segment.Footer) error {
		if !belongsAt(f, k) {
			return &segment.CorruptionError{Reason: "its footer describes another object"}
		}
		return nil
	}
}

func belongsAt(f *segment.Footer, k segment.Key) bool {
	switch c := &f.Chunks[0]; k.Kind {
	case segment.KeySlot:
		return SlotAt(k.Chain, k.ID).Check(f) == nil
	case segment.KeyPack:
		return f.Kind == segment.ObjPack && c.Epoch == k.Chain.Epoch && c.Shard == k.Chain.Shard
	default:
		return f.Kind == segment.ObjStream && c.Epoch == k.Chain.Epoch && k.IsOf(c.Stream)
	}
}
