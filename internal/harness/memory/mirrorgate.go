package memory

import (
	"iter"
	"slices"
	"time"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/segment"
)

type pieceRow struct {
	mirrortable.Piece
	created time.Time
}

func (t *tables) pieces(c segment.Chain) iter.Seq[*pieceRow] {
	return func(yield func(*pieceRow) bool) {
		for _, p := range t.piece.from(mirrortable.Cursor{Chain: c}) {
			if p.Chain != c || !yield(p) {
				return
			}
		}
	}
}

func (t *tables) extents(c segment.Chain) (extents []mirrortable.Extent) {
	for p := range t.pieces(c) {
		if n := len(extents); n == 0 || extents[n-1].Segment != p.Segment {
			extents = append(extents, mirrortable.Extent{Segment: p.Segment, Oldest: p.created})
		}
		e := &extents[len(extents)-1]
		e.Next, e.To = p.Next, p.To
		e.Pieces++
		e.Stored += int64(len(p.Data))
		if p.created.Before(e.Oldest) {
			e.Oldest = p.created
		}
	}
	return extents
}

func (t *tx) dropPieces(c segment.Chain, drop func(*pieceRow) bool) {
	for _, p := range slices.Collect(t.pieces(c)) {
		if drop(p) {
			t.piece.del(p.Cursor())
		}
	}
}

func (t *tx) closeGate(c segment.Chain) {
	if gate, exists := t.gate.get(c); exists {
		gate.Term = 0
		t.gate.set(c, gate)
	}
}

// mirrorAcquired is part of AcquireChain.
func (t *tx) mirrorAcquired(row *catalog.ChainRow) {
	switch {
	case t.mirroring && t.skip[mirrortable.GuardGateAtAbsorb]:
		t.gate.set(row.Chain, mirrortable.Gate{Chain: row.Chain, Term: row.Term, NextSeq: row.NextSeq})
	case !t.skip[mirrortable.GuardGateClosed]:
		t.closeGate(row.Chain)
	}
}

func (t *tx) AbsorbMirrored(a *catalog.Absorb, term segment.Term) error {
	slot := &a.Slot
	if !t.mirroring || a.Void && !t.skip[mirrortable.GuardVoidPieces] {
		return nil
	}
	if !a.Void {
		if err := catalog.CheckMirroredAbsorb(slot, t.extents(slot.Chain)); err != nil && !t.skip[mirrortable.GuardMirroredRows] {
			return err
		}
		t.gate.set(slot.Chain, catalog.GateAfter(slot, term, t.draining))
	}
	t.dropPieces(slot.Chain, func(p *pieceRow) bool {
		return catalog.ReplacesPieces(slot, &p.Segment) || a.Void || t.skip[mirrortable.GuardLaterPieces]
	})
	return nil
}
