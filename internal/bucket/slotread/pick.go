package slotread

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/bucket/objread"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

const (
	// PickAtOnce is how many objects PickRows reads in parallel.
	PickAtOnce = 8
	// pickWindow bounds a GET, which includes the unwanted chunks between the wanted ones.
	pickWindow = 1 << 20
)

// Pick asks for a ref's first row from a seq on.
type Pick struct {
	Ref  *catalog.Ref
	From segment.Seq
	// Skip also passes so many of the ref's first rows, including cleaned ones.
	Skip int64
	// Found may run in another goroutine. The row's bytes are valid only during the call. index is
	// the number of the ref's rows before it.
	Found func(row segment.Row, index int64)
	// Cleaned is called instead if that row was cleaned, with the gap from there on. It may be nil.
	Cleaned func(g segment.Gap, index int64)
}

// Visitors take the ref's rows and gaps in order, after so many rows that were passed, until they have
// found the wanted row.
func (p *Pick) Visitors(passed int64) (func(segment.Row) (more bool), func(segment.Gap) (more bool)) {
	visitRow := func(row segment.Row) bool {
		if row.Seq < p.From || passed < p.Skip {
			passed++
			return true
		}
		p.Found(row, passed)
		return false
	}
	visitGap := func(g segment.Gap) bool {
		end := passed + int64(g.Rows)
		index := max(end-int64(g.Cut(p.From, g.Last).Rows), p.Skip)
		if index >= end {
			passed = end
			return true
		}
		if p.Cleaned != nil {
			p.Cleaned(g.Cut(g.Seq(uint64(index-passed)), g.Last), index)
		}
		return false
	}
	return visitRow, visitGap
}

// PickRows reads single rows of many streams, and shares the requests for each object. It skips the
// rows that it cannot read. EachRow also tries the replicas, and reports the error.
func PickRows(ctx context.Context, classes objstore.Classes, picks []Pick) {
	byKey := map[string]map[string]Pick{}
	for _, p := range picks {
		if byKey[p.Ref.Key] == nil {
			byKey[p.Ref.Key] = map[string]Pick{}
		}
		byKey[p.Ref.Key][p.Ref.Stream] = p
	}
	var g errgroup.Group
	g.SetLimit(PickAtOnce)
	for _, p := range picks {
		set, err := classes.Set(string(p.Ref.Class))
		if byStream := byKey[p.Ref.Key]; byStream != nil && err == nil && p.Ref.Kind != catalog.RefLost && ctx.Err() == nil {
			delete(byKey, p.Ref.Key)
			g.Go(func() error { return pickFrom(ctx, set.First(), p.Ref.Key, byStream) })
		}
	}
	_ = g.Wait()
}

func pickFrom(ctx context.Context, store *objstore.Store, key string, byStream map[string]Pick) error {
	tail, err := objread.Footer(ctx, store, objread.Object{Key: key})
	if err != nil {
		return err
	}
	var wanted segment.Footer
	var picks []Pick
	passed := map[string]int64{} // rows in the chunks before the wanted one
	for _, c := range tail.Footer.Chunks {
		p, ok := byStream[c.Stream]
		if !ok || !objread.MatchesRef(&c, p.Ref) || c.Epoch != p.Ref.Epoch || c.Last < p.Ref.First || c.First > p.Ref.Last {
			continue
		}
		if through := passed[c.Stream] + int64(c.Rows); c.Last < p.From || p.Skip > 0 && through <= p.Skip {
			passed[c.Stream] = through
			continue
		}
		wanted.Chunks, picks = append(wanted.Chunks, c), append(picks, p)
		delete(byStream, c.Stream)
	}
	chunks := NewChunks(ctx, store, key, &wanted)
	chunks.most = pickWindow
	for i, p := range picks {
		raw, err := chunks.Raw(i)
		if err == nil {
			visitRow, visitGap := p.Visitors(passed[p.Ref.Stream])
			_, err = eachFrameOf(raw, RowsIn(0, p.Ref.Last, visitRow, visitGap))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
