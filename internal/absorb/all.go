package absorb

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Report counts what a pass absorbed.
type Report struct {
	Absorbed int
	Voided   int
	Copied   int // copies that a bucket of a set missed (Checker)
}

// All absorbs every slot that stands from absorbed_end on, until nothing stands at
// the next position. A slot that cannot pass the guards is voided: the caller is the
// chain's present owner (who) or, with a zero Caller, the lease has ended. A valid slot
// with rows is never voided: that is catalog.ErrRolledBack.
//
// *HigherTermError stops it; catalog.ErrFenced says that who is the owner no more.
func All(ctx context.Context, cat Catalog, b Bucket, c segment.Chain, who Caller) (Report, error) {
	done, _, err := AtMost(ctx, cat, b, c, who, math.MaxInt)
	return done, err
}

// AtMost is All, but stops after limit transactions. more reports whether it stopped for that reason.
func AtMost(ctx context.Context, cat Catalog, b Bucket, c segment.Chain, who Caller, limit int) (done Report, more bool, _ error) {
	footers := readAhead{bucket: b, chain: c}
	for range limit {
		row, err := cat.Chain(ctx, c)
		if err != nil {
			return done, false, fmt.Errorf("read chain %s: %w", c, err)
		}
		if err := stillMine(row, who); err != nil {
			return done, false, err
		}
		if row.Closed {
			return done, false, nil
		}
		more, err := next(ctx, cat, &footers, row, who, &done)
		if err != nil || !more {
			return done, false, err
		}
	}
	return done, true, nil
}

// next absorbs or voids what stands at absorbed_end. more is false if nothing does.
func next(ctx context.Context, cat Catalog, footers *readAhead, row catalog.ChainRow, who Caller, done *Report) (more bool, err error) {
	b := footers.bucket
	if who == (Caller{}) {
		if leave, err := overtakenFence(ctx, b, &row); leave || err != nil {
			return false, err
		}
	}
	var got catalog.Absorbed
	standing, err := footers.read(ctx, row.AbsorbedEnd)
	if err == nil {
		got, err = commitWithFollowing(ctx, cat, footers, standing, who)
	}
	var found *Finding
	switch {
	case err == nil:
		if !got.Already {
			done.Absorbed += int(got.Chain.AbsorbedEnd - row.AbsorbedEnd)
		}
		return true, nil
	case errors.Is(err, objstore.ErrNotFound):
		if who == (Caller{}) {
			return false, nil
		}
		return pastEnd(ctx, cat, b, row)
	case errors.As(err, &found):
		if err := refuseVoid(found); err != nil {
			return false, err
		}
		if err := refuseVoidBeforeRows(ctx, b, &row, found); err != nil {
			return false, err
		}
		voided, err := Void(ctx, cat, b, found, who)
		if err == nil && !voided.Already {
			done.Voided++
		}
		return err == nil, err
	case errors.Is(err, catalog.ErrConflict):
		// Somebody else absorbed it first, or this is a refusal that repeats.
		now, rerr := cat.Chain(ctx, row.Chain)
		if rerr == nil && now.AbsorbedEnd > row.AbsorbedEnd {
			return true, nil
		}
		return false, errors.Join(err, rerr)
	}
	return false, err
}

// commitWithFollowing also absorbs the slots that were read ahead.
func commitWithFollowing(ctx context.Context, cat Catalog, footers *readAhead, s Standing, who Caller) (catalog.Absorbed, error) {
	following := footers.following(s.Footer.Slot.ID)
	for _, next := range following {
		if err := Copies(ctx, cat, footers.bucket, next.Key); err != nil {
			return catalog.Absorbed{}, err
		}
	}
	return Commit(ctx, cat, footers.bucket, s, who, following...)
}

// overtakenFence reports whether the next slot is the fence of a term that a later one replaced
// before it began. That later owner may have acknowledged rows on its disk, which would lose their
// positions if the fence counted. Only an owner can decide that.
func overtakenFence(ctx context.Context, b Bucket, row *catalog.ChainRow) (bool, error) {
	if row.Term <= row.LastTerm+1 {
		return false, nil
	}
	found, err := Read(ctx, b, row.Chain, row.AbsorbedEnd)
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, ErrStructural) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	fence := found.Footer.Slot
	if !fence.Fence || fence.Closed || fence.Term <= row.LastTerm || fence.Term >= row.Term {
		return false, nil
	}
	// If a slot builds on it, the term did begin, and the catalog has lost that.
	after, err := Read(ctx, b, row.Chain, fence.ID+1)
	if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, ErrStructural) {
		return true, nil
	}
	return err == nil && after.Footer.Slot.Prev != fence.UUID, err
}

func stillMine(row catalog.ChainRow, who Caller) error {
	if who == (Caller{}) || (row.Owner == who.Owner && row.Term == who.Term) {
		return nil
	}
	return &catalog.ConflictError{
		Verb: "absorb all", Guard: "owner and term", Kind: catalog.ErrFenced,
		Want: fmt.Sprintf("%s in term %d", who.Owner, who.Term),
		Have: fmt.Sprintf("%s in term %d", row.Owner, row.Term),
	}
}
