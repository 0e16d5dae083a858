package httpapi

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// ErrAmbiguousSeq means that a seq without an epoch may name a row from before a reshard.
var ErrAmbiguousSeq = errors.New("ambiguous seq")

// CheckBareTrim refuses a trim at pos, parsed from text, if text has no epoch and its seq falls
// within the stream's live rows in an older epoch. The trim would delete that whole epoch.
func CheckBareTrim(ctx context.Context, cat Catalog, stream, text string, pos segment.Pos) error {
	if strings.Contains(text, ".") { // EPOCH.SEQ or a token
		return nil
	}
	for old := (segment.Pos{Epoch: 1, Seq: pos.Seq}); old.Epoch < pos.Epoch; old.Epoch++ {
		switch live, err := inLiveRange(ctx, cat, stream, old); {
		case errors.Is(err, catalog.ErrNotFound):
			return nil
		case err != nil:
			return fmt.Errorf("trim %q: check epoch %d: %w", stream, old.Epoch, err)
		case live:
			return fmt.Errorf("%w %d: stream %q still has rows in epoch %d; nothing was deleted: give EPOCH.SEQ, such as %s, or %s to also delete all rows before epoch %d",
				ErrAmbiguousSeq, pos.Seq, stream, old.Epoch, old, pos, pos.Epoch)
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
