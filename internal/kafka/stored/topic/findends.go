package topic

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/slotread"
	"github.com/strandline/strandline/internal/catalog/statetable"
	"github.com/strandline/strandline/internal/catalog/streambatch"
	"github.com/strandline/strandline/segment"
)

// Page is how many partitions one query reads or writes.
const Page = 1000

// Ends is End for many partitions, with three queries per Page, and shared reads of the bucket. It first
// reports those whose saved End is current, and then, concurrently, those whose last row has an
// offset. It skips the others, for which End does more or returns an error.
func (f Finder) Ends(ctx context.Context, streams []string, found func(stream string, e End)) error {
	var lastRows []slotread.Pick
	for page := range slices.Chunk(streams, Page) {
		picks, err := f.savedEnds(ctx, page, found)
		if err != nil {
			return err
		}
		lastRows = append(lastRows, picks...)
	}
	slotread.PickRows(ctx, f.Classes, lastRows)
	return nil
}

// savedEnds reports the ends that are current, and returns the reads that report the others.
func (f Finder) savedEnds(ctx context.Context, streams []string, found func(string, End)) ([]slotread.Pick, error) {
	var firsts, lasts []catalog.PlanRequest
	var ends, losses []string
	for _, stream := range streams {
		name, _, _ := f.Prefix.Parse(stream)
		firsts, ends, losses = append(firsts, catalog.PlanRequest{Stream: stream, Limit: 1}), append(ends, EndKey(stream)), append(losses, LossKey(name))
	}
	plans, err := streambatch.PlanStreams(ctx, f.Catalog, firsts)
	if err != nil {
		return nil, err
	}
	stored, err := statetable.GetStates(ctx, f.Catalog, slices.Concat(ends, losses))
	if err != nil {
		return nil, err
	}
	var picks []slotread.Pick
	for i, stream := range streams {
		var saved End
		var lost lossList
		report := func(e End) {
			if e = e.Following(saved); !e.AwaitsRefill() {
				found(stream, e.skipLosses(stream, lost))
			}
		}
		switch last := plans[i].Stream.Last; {
		case statetable.Decode(stored[ends[i]], &saved) != nil || statetable.Decode(stored[losses[i]], &lost) != nil:
		case !saved.Last.Less(last):
			report(saved)
		default:
			lasts = append(lasts, catalog.PlanRequest{Stream: stream, From: last, To: last, Limit: 1})
			picks = append(picks, slotread.Pick{From: last.Seq, Found: func(row segment.Row, _ int64) {
				if r, numbered := FromRow(row); numbered && row.Seq == last.Seq {
					report(End{Last: last, Next: r.Offset + 1})
				}
			}, Cleaned: func(g segment.Gap, _ int64) {
				if g.Offset >= 0 && g.Last == last.Seq {
					report(End{Last: last, Next: g.Offset + int64(g.Rows)})
				}
			}})
		}
	}
	plans, err = streambatch.PlanStreams(ctx, f.Catalog, lasts)
	for i := range plans {
		if len(plans[i].Refs) > 0 && !plans[i].Dead(lasts[i].From) {
			picks[i].Ref = &plans[i].Refs[0]
		}
	}
	return slices.DeleteFunc(picks, func(p slotread.Pick) bool { return p.Ref == nil }), err
}
