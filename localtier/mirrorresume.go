package localtier

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/mirror/mirrortable"
	"github.com/strandline/strandline/localtier/wal"
	"github.com/strandline/strandline/segment"
)

// compareMirrored reports whether the directory holds every mirrored row. An old copy of it may not.
//
// It also makes those rows visible, and sets durability.contested. An interrupted takeover may still be uploading the mirrored part of a
// segment. If that upload takes the slot, all later rows in this directory lose their seqs.
func (s *shardLog) compareMirrored(ctx context.Context, row catalog.ChainRow) (complete bool, _ error) {
	extents, err := s.inheritedExtents(ctx, row)
	if err != nil {
		return false, err
	}
	if mirrortable.End(row.NextSeq, extents) == row.NextSeq {
		return true, nil // every mirrored row is published
	}
	last, st := extents[len(extents)-1], s.wal.State()
	newest := wal.SealedSegment{ID: st.Segment, UUID: st.UUID, Term: st.Start.Term, Next: st.DurableNext}
	local := slices.Concat(s.wal.Sealed(), []wal.SealedSegment{newest})
	i := slices.IndexFunc(local, func(seg wal.SealedSegment) bool { return seg.UUID == last.UUID })
	if i < 0 || local[i].Next < last.Next {
		return false, nil
	}
	s.index.reveal(last.Next)
	if partlyMirrored := local[i].Next > last.Next; partlyMirrored && skipsTerm(local[i:], s.term) {
		s.durability.contested = local[i].ID
	}
	return true, nil
}

// skipsTerm reports whether a term between the first segment's and the current one has no segment,
// so that it may have been another writer's.
func skipsTerm(local []wal.SealedSegment, current segment.Term) bool {
	for _, seg := range slices.Backward(local) {
		if seg.Term+1 < current {
			return true
		}
		current = seg.Term
	}
	return false
}
