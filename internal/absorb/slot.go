package absorb

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// Catalog is what absorbing needs of one.
type Catalog interface {
	catalog.Absorber
	Chain(ctx context.Context, c segment.Chain) (catalog.ChainRow, error)
	Audit(ctx context.Context, kind, subject, detail string) error
}

// Slot absorbs the slot that stands at a position, for the chain's owner or for
// anyone: read its footer, bring the copies of the set up to it, commit.
//
// objstore.ErrNotFound: nothing stands there. *Finding: it can only be voided. *HigherTermError:
// stop. catalog.ErrFenced, ErrVoid, ErrConflict as of AbsorbSlot. Everything else: run it again.
func Slot(ctx context.Context, cat Catalog, b Bucket, c segment.Chain, id segment.ID, who Caller) (catalog.Absorbed, error) {
	standing, err := Read(ctx, b, c, id)
	if err != nil {
		return catalog.Absorbed{}, err
	}
	return Commit(ctx, cat, b, standing, who)
}

// Commit absorbs a slot whose footer is known. following may have the next slots, in order, after their Copies.
// As many of them as possible share its transaction, and the result's chain row shows how many.
func Commit(ctx context.Context, cat Catalog, b Bucket, s Standing, who Caller, following ...Standing) (catalog.Absorbed, error) {
	if err := Copies(ctx, cat, b, s.Key); err != nil {
		return catalog.Absorbed{}, err
	}
	a := FromFooter(s.Footer, b, s.Key, s.Info.Size, who)
	addFollowing(&a, b, following)
	// A crash here leaves a slot that stands and is not absorbed: the next owner, or
	// the auditor after the lease's end, comes by here again.
	done, err := cat.AbsorbSlot(ctx, a)
	refused := errors.Is(err, catalog.ErrConflict) || errors.Is(err, catalog.ErrInvalid)
	if refused && len(a.Following) > 0 {
		return Commit(ctx, cat, b, s, who) // the catalog may have refused only a later slot
	}
	if !errors.Is(err, catalog.ErrConflict) {
		return done, err
	}
	return done, explain(ctx, cat, s, err)
}

// A transaction holds the rows of its chain and its streams, so following slots are added only up to these limits.
const (
	MaxFollowing = 63
	maxRefs      = 4096
)

func addFollowing(a *catalog.Absorb, b Bucket, following []Standing) {
	previous, refs := *a, len(a.Refs)
	for _, s := range following[:min(len(following), MaxFollowing)] {
		next := FromFooter(s.Footer, b, s.Key, s.Info.Size, Caller{Owner: a.CallerOwner, Term: a.CallerTerm})
		refs += len(next.Refs)
		if refs > maxRefs || !next.Continues(&previous) {
			return
		}
		a.Following, previous = append(a.Following, next), next
	}
}

// explain turns a failed guard into a *Finding if the slot stands at absorbed_end
// and still does not fit there. The row is read after the refusal and the footer was
// proven by its checksum, so both sides of the comparison were read for it.
func explain(ctx context.Context, cat Catalog, s Standing, cause error) error {
	slot := s.Footer.Slot
	row, err := cat.Chain(ctx, slot.Chain)
	if err != nil {
		return fmt.Errorf("%w; reading the chain row: %w", cause, err)
	}
	if row.AbsorbedEnd != slot.ID || row.Closed {
		return cause
	}
	err = Guards(row, slot, s.Key)
	var guard *GuardError
	if errors.As(err, &guard) {
		return &Finding{Chain: slot.Chain, ID: slot.ID, Key: s.Key, Size: s.Info.Size, Meta: s.Info.Meta, Footer: s.Footer, Err: guard}
	}
	if err != nil {
		return err
	}
	return cause
}
