package broker

import (
	"context"
	"errors"
	"fmt"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// checkBareTrim refuses a trim at a bare seq while the stream has live rows in an earlier epoch.
// Whatever the seq, the trim would delete all of those.
func checkBareTrim(ctx context.Context, cat catalog.Catalog, stream string, below Position) error {
	if !below.Bare || below.Epoch <= 1 {
		return nil
	}
	p, err := cat.Plan(ctx, catalog.PlanRequest{Stream: stream, Limit: 1})
	if errors.Is(err, catalog.ErrNotFound) {
		return nil // an epoch opens only once the catalog has every row of the earlier ones
	}
	if err != nil {
		return fmt.Errorf("trim %q: check the earlier epochs: %w", stream, err)
	}
	if len(p.Refs) == 0 || p.Refs[0].Epoch >= below.Epoch {
		return nil
	}
	old := segment.Pos{Epoch: p.Refs[0].Epoch, Seq: below.Seq}
	return fmt.Errorf("%w: seq %d is ambiguous: stream %q still has rows in epoch %d; nothing was deleted: give EPOCH.SEQ, such as %s, or %s to also delete all rows before epoch %d",
		ErrInvalid, below.Seq, stream, old.Epoch, old, below.Pos, below.Epoch)
}

// hasNoRowBefore reports whether the catalog shows that a stream's live rows, and any later ones, start at or after pos.
func hasNoRowBefore(ctx context.Context, cat catalog.Catalog, stream string, pos segment.Pos) bool {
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
