package forgotten

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// LoadTrims is t.Load for rows that were kept outside the bucket: on a writer's disk or in memory.
// A process that was stopped or frozen may still have rows of forgotten streams there, which no
// trim hides. The new entries are valid for the rows of from's epoch at or after from.
func LoadTrims(ctx context.Context, t catalog.Trims, cat catalog.Catalog, from segment.Pos, names []string) error {
	return loadTrims(ctx, t, cat, from.Epoch, names, func(string) segment.Seq { return from.Seq })
}

// TrimsFrom is LoadTrims for streams of several shards. starts has the first seq that is read of each stream.
func TrimsFrom(ctx context.Context, cat catalog.Catalog, epoch segment.Epoch, starts map[string]segment.Seq) (catalog.Trims, error) {
	t := catalog.Trims{}
	err := loadTrims(ctx, t, cat, epoch, slices.Sorted(maps.Keys(starts)), func(name string) segment.Seq { return starts[name] })
	return t, err
}

func loadTrims(ctx context.Context, t catalog.Trims, cat catalog.Catalog, epoch segment.Epoch, names []string, startOf func(string) segment.Seq) error {
	added := map[string]bool{}
	for _, name := range names {
		if _, ok := t[name]; !ok {
			added[name] = true
		}
	}
	before := len(t)
	if err := t.Load(ctx, cat, epoch, names); err != nil {
		return err
	}
	reloaded := len(t) != before+len(added) // Load has dropped the old entries
	if !reloaded && len(added) == 0 {
		return nil
	}
	h, err := read(ctx, cat, summaryKey)
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		from := segment.Pos{Epoch: epoch, Seq: startOf(name)}
		if end := endOf(h[summaryKey], name); err == nil && (reloaded || added[name]) && from.Less(end) {
			var live segment.Pos
			live, err = firstRowOr(ctx, cat, name, end)
			t[name] = max(t[name], seqIn(from.Epoch, live))
		}
	}
	if err != nil {
		clear(t)
	}
	return err
}

// firstRowOr returns the first row that the catalog has of a stream, or end if that is earlier.
// All rows before end are published, so those before the result are deleted.
func firstRowOr(ctx context.Context, cat catalog.Catalog, name string, end segment.Pos) (segment.Pos, error) {
	p, err := cat.Plan(ctx, catalog.PlanRequest{Stream: name, Limit: 1})
	if err != nil && !errors.Is(err, catalog.ErrNotFound) {
		return end, fmt.Errorf("read the start of stream %q: %w", name, err)
	}
	if len(p.Refs) > 0 && p.Refs[0].FirstPos().Less(end) {
		return p.Refs[0].FirstPos(), nil
	}
	return end, nil
}

func seqIn(epoch segment.Epoch, p segment.Pos) segment.Seq {
	switch {
	case p.Epoch < epoch:
		return 0
	case p.Epoch > epoch:
		return math.MaxUint64
	}
	return p.Seq
}
