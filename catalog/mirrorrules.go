package catalog

import (
	"fmt"
	"slices"

	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

var (
	// ErrMirrorOff means that mirroring is not enabled. It matches ErrConflict.
	ErrMirrorOff = fmt.Errorf("%w: mirroring is not enabled", ErrConflict)
	// ErrMirrorKeyRetired means that a piece names a key that is retired, revoked or not registered.
	// It matches ErrConflict.
	ErrMirrorKeyRetired = fmt.Errorf("%w: the mirror key is retired", ErrConflict)
)

// ValidatePieces checks the arguments of mirrortable.Store.Append.
func ValidatePieces(pieces []mirrortable.Piece) error {
	for i := range pieces {
		p := &pieces[i]
		if p.Term == 0 || p.From < 0 || p.To <= p.From || p.Base == 0 || p.First < p.Base || p.Next < p.First || len(p.Data) == 0 {
			return Invalid("AppendMirror", "piece %d has term %d, bytes %d to %d and seqs %d to %d", i, p.Term, p.From, p.To, p.First, p.Next)
		}
		if i == 0 {
			continue
		}
		before := &pieces[i-1]
		outOfOrder := before.Cursor().Compare(p.Cursor()) >= 0
		mixesTerms := before.Chain == p.Chain && before.Term != p.Term
		if outOfOrder || before.Key != p.Key || mixesTerms {
			return Invalid("AppendMirror", "piece %d is out of order, or has another key or term than the one before it", i)
		}
	}
	return nil
}

// CheckMirroredAbsorb refuses a slot that would displace mirrored rows: a shorter copy of their segment,
// another segment in their place, or the fence of a later term. Void slots are not checked.
func CheckMirroredAbsorb(slot *SlotRow, extents []mirrortable.Extent) error {
	for _, e := range extents {
		contains := e.UUID == slot.UUID && slot.Next >= e.Next
		precedes := e.UUID != slot.UUID && slot.Next <= e.Base && slot.Term <= e.Term && !slot.Closed
		if e.Next > slot.First && !contains && !precedes {
			return Conflict("AbsorbSlot", "mirrored rows",
				fmt.Sprintf("segment %s of term %d through seq %d", e.UUID, e.Term, e.Next-1),
				fmt.Sprintf("segment %s of term %d through seq %d", slot.UUID, slot.Term, slot.Next-1))
		}
	}
	return nil
}

// ReplacesPieces reports whether a segment's pieces are deleted once a slot has passed CheckMirroredAbsorb.
func ReplacesPieces(slot *SlotRow, s *mirrortable.Segment) bool {
	return s.UUID == slot.UUID || s.Base < slot.Next || s.Term < slot.Term
}

// GateAfter returns a chain's gate once a slot that is not void has been absorbed. term is the
// chain's current term.
func GateAfter(slot *SlotRow, term segment.Term, draining bool) mirrortable.Gate {
	gate := mirrortable.Gate{Chain: slot.Chain, NextSeq: slot.Next}
	// Only a slot of the current term opens the gate: every earlier owner is then fenced.
	ownersSlot := slot.Term == term
	if ownersSlot && !slot.Closed && !draining {
		gate.Term = term
	}
	return gate
}

// AckMirroredVerb names mirrortable.Store.AckConsumer.
const AckMirroredVerb = "AckMirrored"

// MoveMirroredCursor returns a chain's consumers after its owner has acknowledged a published row for one of
// them, and whether the slowest moved. A cursor never moves back.
func MoveMirroredCursor(row *ChainRow, term segment.Term, k segment.Consumer) (_ []segment.Consumer, slowest bool, _ error) {
	if row.Term != term || row.Closed {
		return nil, false, Conflict(AckMirroredVerb, "term", term, row.Term)
	}
	i := slices.IndexFunc(row.Consumers, func(c segment.Consumer) bool { return c.Name == k.Name })
	if i < 0 {
		return nil, false, fmt.Errorf("%w: consumer %q of chain %s", ErrNotFound, k.Name, row.Chain)
	}
	if k.Cursor >= row.NextSeq {
		return nil, false, Conflict(AckMirroredVerb, "published rows", fmt.Sprintf("seq %d", k.Cursor), fmt.Sprintf("seqs before %d", row.NextSeq))
	}
	moved := slices.Clone(row.Consumers)
	moved[i].Cursor = max(moved[i].Cursor, k.Cursor)
	return moved, SlowestCursor(moved) != SlowestCursor(row.Consumers), nil
}
