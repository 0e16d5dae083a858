package lostrows

import (
	"context"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// isAccepted reports whether an operator has accepted a lost ref. Only such a ref has a size.
func isAccepted(lost *catalog.Ref) bool { return lost.Bytes != 0 }

// All returns the lost refs of a chain.
func All(ctx context.Context, cat catalog.Catalog, chain segment.Chain) (lost []catalog.Ref, err error) {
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
