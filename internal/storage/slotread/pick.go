package slotread

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/storage/objread"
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
	// Found may run in another goroutine. The row's bytes are valid only during the call.
	Found func(segment.Row)
	// Cleaned is called instead if that row was cleaned. It may be nil.
	Cleaned func(segment.Gap)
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
	for _, c := range tail.Footer.Chunks {
		p, ok := byStream[c.Stream]
		if !ok || !objread.MatchesRef(&c, p.Ref) {
			continue
		}
		if c.Epoch == p.Ref.Epoch && c.Last >= p.From && c.First <= p.Ref.Last {
			wanted.Chunks, picks = append(wanted.Chunks, c), append(picks, p)
			delete(byStream, c.Stream)
		}
	}
	chunks := NewChunks(ctx, store, key, &wanted)
	chunks.most = pickWindow
	for i, p := range picks {
		raw, err := chunks.Raw(i)
		if err == nil {
			_, err = eachFrameOf(raw, RowsIn(p.From, p.Ref.Last, func(row segment.Row) bool {
				p.Found(row)
				return false
			}, func(g segment.Gap) bool {
				if p.Cleaned != nil {
					p.Cleaned(g)
				}
				return false
			}))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
