package chainread

import (
	"context"
	"fmt"

	"github.com/strandline/strandline/segment"
)

// These must follow another catalog call of the same request; see mirror.Source.Table.

// MirroredEnd returns the token of a chain's last mirrored row, or zero.
func (r *Reader) MirroredEnd(ctx context.Context, c segment.Chain) (end segment.Token, _ error) {
	table := r.Mirror.Table()
	if table == nil {
		return end, nil
	}
	extents, err := table.Extents(ctx, c)
	if err != nil {
		return end, fmt.Errorf("look up the mirrored rows of shard %d: %w", c.Shard, err)
	}
	for _, e := range extents {
		if e.Next > e.Base {
			end = segment.Token{Epoch: c.Epoch, Term: e.Term, Seq: e.Next - 1}
		}
	}
	return end, nil
}

// MayHaveMirrored reports whether a chain has mirrored rows, or that is unknown.
func (r *Reader) MayHaveMirrored(ctx context.Context, c segment.Chain) bool {
	end, err := r.MirroredEnd(ctx, c)
	return err != nil || end.Seq != 0
}
