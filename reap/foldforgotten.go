package reap

import (
	"context"
	"errors"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/streams/forgotten"
	"github.com/strandline/strandline/segment"
)

// EraseTrims rewrites a chain's trim records without those of forgotten streams. It is for the
// auditor, which first removes those streams from the recovery journal.
func EraseTrims(ctx context.Context, t *Trimmer, chain segment.Chain, h forgotten.Horizon, cat catalog.Catalog) error {
	j, streams, more, err := t.readJournal(ctx, chain)
	if err != nil || len(j.records) == 0 {
		return errors.Join(err, j.damage)
	}
	j.filter = func(trims []segment.StreamTrim) ([]segment.StreamTrim, error) {
		return withoutForgotten(ctx, trims, h, cat)
	}
	if !more {
		kept, err := j.filter(streams)
		if err != nil || len(kept) == len(streams) {
			return errors.Join(err, j.damage)
		}
		streams, j.filter = kept, nil
	}
	_, err = t.rewriteJournal(ctx, j, streams, more)
	return err
}

// withoutForgotten leaves out the trims that the horizon covers and that the catalog no longer has.
func withoutForgotten(ctx context.Context, trims []segment.StreamTrim, h forgotten.Horizon, cat catalog.Catalog) ([]segment.StreamTrim, error) {
	var covered []string
	for _, t := range trims {
		if !h.End(t.Name).Less(t.LiveFrom) {
			covered = append(covered, t.Name)
		}
	}
	liveFrom := make(map[string]segment.Pos, len(covered))
	for names := range slices.Chunk(covered, catalog.MaxPage) {
		for _, name := range names {
			liveFrom[name] = segment.Pos{}
		}
		found, err := cat.FindStreams(ctx, names)
		if err != nil {
			return nil, err
		}
		for i := range found {
			liveFrom[found[i].Name] = found[i].LiveFrom
		}
	}
	return slices.DeleteFunc(slices.Clone(trims), func(t segment.StreamTrim) bool {
		now, ok := liveFrom[t.Name]
		return ok && now.Less(t.LiveFrom)
	}), nil
}
