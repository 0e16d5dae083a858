package localtier

import (
	"context"
	"fmt"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/localtier/internal/salvage"
	"github.com/strandline/strandline/segment"
)

// leftAfterRebuild returns the rows of a directory that a rebuilt chain lacks. Such a catalog
// may know neither old slots nor who owned a term, so there is more evidence than proven
// uses: CHECKPOINT, a term without an owner, and any later segment that is in the chain.
func (j *quarantineJudge) leftAfterRebuild(ctx context.Context, row catalog.ChainRow, dir surveyed, proven func(leftOver) segment.Seq) ([]leftOver, error) {
	terms, err := j.Catalog.Terms(ctx, j.Chain)
	if err != nil {
		return nil, fmt.Errorf("read the terms: %w", err)
	}
	lost, err := salvage.LostSlots(ctx, j.Catalog, row)
	if err != nil {
		return nil, err
	}
	var end segment.Seq // the directory's rows before it are in the chain
	for _, l := range dir.all {
		through := proven(l)
		if through == 0 && l.ID < row.Trimmed {
			through = trimmedThrough(l, terms, dir.checkpoint, row.NextSeq)
		}
		if slices.ContainsFunc(lost, func(r catalog.SlotRow) bool { return wasPublishedAs(l, r, terms) }) {
			through = l.Next
		}
		if through >= l.Base {
			end = max(end, min(through, l.Next))
		}
	}
	left := []leftOver{}
	for _, l := range dir.all {
		from := end
		if i := slices.IndexFunc(lost, func(r catalog.SlotRow) bool { return r.First < l.Next && l.Next <= r.Next }); i >= 0 {
			from = min(end, lost[i].First)
		}
		for _, r := range lost {
			// Its term counts a kept slot's seqs, although their rows were not recovered.
			if r.ID < row.Trimmed && r.First <= l.Base && l.Base < r.Next {
				from = min(from, r.First)
			}
		}
		if l.Base = max(l.Base, from); l.Base < l.Next {
			left = append(left, l)
		}
	}
	return left, nil
}

// trimmedThrough returns the seq before which a segment's rows count as published, although the chain
// has trimmed its slot. It returns 0 if there is no evidence. next is the chain's NextSeq.
func trimmedThrough(l leftOver, terms []catalog.TermRow, checkpoint segment.ID, next segment.Seq) segment.Seq {
	i := slices.IndexFunc(terms, func(t catalog.TermRow) bool { return t.Term == l.Term && t.First != 0 })
	termKnown := i >= 0
	if termKnown && terms[i].Owner == (segment.UUID{}) {
		return terms[i].LastSeq + 1 // the rebuild found where the term ended, but not who owned it
	}
	if !termKnown && l.ID <= checkpoint {
		return next // only the directory's CHECKPOINT remembers the segment
	}
	return 0
}

// wasPublishedAs reports whether a slot that the rebuild could not read held a segment. If the slot's
// UUID is unknown, it is enough that both end at the same seq and can be of the same term.
func wasPublishedAs(l leftOver, slot catalog.SlotRow, terms []catalog.TermRow) bool {
	if slot.Next != l.Next {
		return false
	}
	if slot.UUID == l.UUID {
		return true
	}
	unidentified := slot.UUID == segment.UUID{}
	return unidentified && !endedBefore(terms, l.Term, slot.ID)
}

// endedBefore reports whether a later term has a slot before id, which is then not a slot of term.
func endedBefore(terms []catalog.TermRow, term segment.Term, id segment.ID) bool {
	return slices.ContainsFunc(terms, func(t catalog.TermRow) bool { return t.Term > term && t.First != 0 && t.First < id })
}

// unpublishedRows returns the rows of a directory that its chain does not have.
func (j *quarantineJudge) unpublishedRows(ctx context.Context, row catalog.ChainRow, dir surveyed) ([]leftOver, error) {
	through, err := j.proof(ctx, dir)
	if err != nil {
		return nil, err
	}
	if row.Closed {
		generation, err := catalog.Generation(ctx, j.Catalog)
		if err != nil {
			return nil, err
		}
		if generation > 0 {
			return j.leftAfterRebuild(ctx, row, dir, through)
		}
	}
	return leftOvers(dir.all, through), nil
}
