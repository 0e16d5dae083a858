package broker

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// checkBareTrim refuses a trim at a bare seq that falls within the stream's live rows in an older
// epoch. The trim would delete that whole epoch.
func checkBareTrim(ctx context.Context, cat Catalog, stream string, below Position) error {
	pos := below.Pos
	if !below.Bare {
		return nil
	}
	for old := (segment.Pos{Epoch: 1, Seq: pos.Seq}); old.Epoch < pos.Epoch; old.Epoch++ {
		switch live, err := inLiveRange(ctx, cat, stream, old); {
		case errors.Is(err, catalog.ErrNotFound):
			return nil
		case err != nil:
			return fmt.Errorf("trim %q: check epoch %d: %w", stream, old.Epoch, err)
		case live:
			return fmt.Errorf("%w: ambiguous seq %d: stream %q still has rows in epoch %d; nothing was deleted: give EPOCH.SEQ, such as %s, or %s to also delete all rows before epoch %d",
				ErrInvalid, pos.Seq, stream, old.Epoch, old, pos, pos.Epoch)
		}
	}
	return nil
}

// inLiveRange reports whether pos is between the stream's first and last live rows of its epoch.
func inLiveRange(ctx context.Context, cat Catalog, stream string, pos segment.Pos) (bool, error) {
	p, err := cat.Plan(ctx, catalog.PlanRequest{Stream: stream, From: pos, Limit: 1})
	if err != nil || len(p.Refs) == 0 || p.Refs[0].Epoch != pos.Epoch || p.Dead(pos) {
		return false, err
	}
	next := &p.Refs[0]
	return next.First <= pos.Seq || next.PrevLast.Epoch == pos.Epoch && !p.Dead(next.PrevLast), nil
}

// hasNoRowBefore reports whether the catalog shows that a stream's live rows, and any later ones, start at or after pos.
func hasNoRowBefore(ctx context.Context, cat Catalog, stream string, pos segment.Pos) bool {
	p, err := cat.Plan(ctx, catalog.PlanRequest{Stream: stream, Limit: 1})
	if err != nil {
		return false
	}
	if len(p.Refs) == 0 {
		return p.Dead(p.Stream.Last) && !p.Stream.Last.Next().Less(pos)
	}
	first := &p.Refs[0]
	return !first.FirstPos().Less(pos) || !p.LiveIn(first.Epoch).Less(pos)
}
