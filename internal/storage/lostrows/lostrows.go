package lostrows

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/storage/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// Lister is the part of a catalog that lists a chain's refs.
type Lister interface {
	ChainRefs(ctx context.Context, c segment.Chain, from segment.Seq, limit int) ([]catalog.Ref, error)
}

// Unaccepted returns the lost refs of a chain that no operator has accepted.
func Unaccepted(ctx context.Context, cat Lister, chain segment.Chain) ([]catalog.Ref, error) {
	lost, err := All(ctx, cat, chain)
	return slices.DeleteFunc(lost, func(r catalog.Ref) bool { return isAccepted(&r) }), err
}

// isAccepted reports whether an operator has accepted a lost ref. Only such a ref has a size.
func isAccepted(lost *catalog.Ref) bool { return lost.Bytes != 0 }

// All returns the lost refs of a chain.
func All(ctx context.Context, cat Lister, chain segment.Chain) (lost []catalog.Ref, err error) {
	for from := segment.Seq(1); ; {
		refs, err := cat.ChainRefs(ctx, chain, from, catalog.MaxPage)
		if err != nil || len(refs) == 0 {
			return lost, err
		}
		from = refs[len(refs)-1].Last + 1
		for i := range refs {
			if refs[i].Kind == catalog.RefLost {
				lost = append(lost, refs[i])
			}
		}
	}
}

// FollowsFence reports whether a position is after a rebuild's closing fence. That rebuild did not
// find a slot there, and the next one recovers its rows.
func FollowsFence(chain *catalog.ChainRow, id segment.ID) bool {
	return chain.Rebuilt() && id >= chain.AbsorbedEnd
}

// MayBeIn reports whether any copy of a slot has seqs of the lost refs, or is unreadable.
func MayBeIn(ctx context.Context, set objstore.Set, key string, lost []catalog.Ref) (bool, error) {
	for tail, err := range objread.EveryFooter(ctx, set, objread.Object{Key: key}) {
		switch footer := tail.Footer; {
		case objread.IsDamaged(err):
			return true, nil // its seqs are unknown, and the read itself may have been faulty
		case err != nil:
			return false, err
		case footer.Slot != nil && slices.ContainsFunc(lost, func(r catalog.Ref) bool { return r.First < footer.Slot.Next && footer.Slot.Base <= r.Last }):
			return true, nil
		}
	}
	return false, nil
}
