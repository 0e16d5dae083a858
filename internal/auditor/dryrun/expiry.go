package dryrun

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/coldload"
	"github.com/strandline/strandline/objstore"
	"github.com/strandline/strandline/segment"
)

// refPage is how many refs are read at a time.
const refPage = 1000

// expiry counts the live rows that each change of the catalog is about to expire.
type expiry struct {
	catalog catalog.Catalog
	reader  *coldload.Reader

	mu      sync.Mutex // held from counting to committing, so that no row counts twice
	streams map[string]Amount
}

// rowRange is the rows of a stream between two positions, inclusive.
type rowRange struct {
	stream   string
	from, to segment.Pos
}

func newExpiry(cat catalog.Catalog, classes objstore.Classes) (*expiry, error) {
	reader, err := coldload.New(cat, classes, coldload.Config{CallerConfirmsEnd: true})
	return &expiry{catalog: cat, reader: reader, streams: map[string]Amount{}}, err
}

func rangesOfCuts(cuts []catalog.StreamCut) (ranges []rowRange) {
	for _, cut := range cuts {
		if cut.Delete {
			ranges = append(ranges, rowRange{stream: cut.Name, to: cut.Through})
		} else if cut.Below.Seq > 0 {
			ranges = append(ranges, rowRange{stream: cut.Name, to: segment.Pos{Epoch: cut.Below.Epoch, Seq: cut.Below.Seq - 1}})
		}
	}
	return ranges
}

// rangesOfWatermark reads the refs across the watermark last, because compaction only moves a ref's end forwards.
func (e *expiry) rangesOfWatermark(ctx context.Context, w catalog.Watermark) ([]rowRange, error) {
	ranges := map[string]rowRange{}
	add := func(refs []catalog.Ref) {
		for i := range refs {
			if r := &refs[i]; r.First <= w.Seq {
				ranges[r.Stream] = rowRange{r.Stream, segment.Pos{Epoch: r.Epoch, Seq: 1}, segment.Pos{Epoch: r.Epoch, Seq: w.Seq}}
			}
		}
	}
	for from := segment.Seq(1); from <= w.Seq; {
		refs, err := e.catalog.ChainRefs(ctx, w.Chain, from, refPage)
		if err != nil {
			return nil, err
		}
		if len(refs) == 0 {
			break
		}
		add(refs)
		from = refs[len(refs)-1].Last + 1
	}
	for after := (*catalog.Ref)(nil); ; {
		refs, more, err := e.catalog.RefsAcross(ctx, w.Chain, w.Seq, after, refPage)
		add(refs)
		if err != nil || !more {
			return slices.Collect(maps.Values(ranges)), err
		}
		after = &refs[len(refs)-1]
	}
}

// record counts the ranges as expired if commit succeeds.
func (e *expiry) record(ctx context.Context, ranges []rowRange, commit func() error) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	amounts := make([]Amount, len(ranges))
	var g errgroup.Group
	g.SetLimit(readsAtOnce)
	for i, r := range ranges {
		g.Go(func() (err error) {
			amounts[i], err = e.measure(ctx, r)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return fmt.Errorf("count the rows that would expire: %w", err)
	}
	if err := commit(); err != nil {
		return err
	}
	for i, r := range ranges {
		if amounts[i].Rows > 0 {
			e.streams[r.stream] = e.streams[r.stream].plus(amounts[i])
		}
	}
	return nil
}

func (e *expiry) measure(ctx context.Context, r rowRange) (sum Amount, _ error) {
	for {
		plan, err := e.catalog.Plan(ctx, catalog.PlanRequest{Stream: r.stream, From: r.from, To: r.to, Limit: refPage})
		if err != nil {
			return sum, err
		}
		for i := range plan.Refs {
			ref := &plan.Refs[i]
			from := segment.Later(r.from, segment.Later(ref.FirstPos(), plan.LiveIn(ref.Epoch)))
			to := segment.Earlier(r.to, ref.LastPos())
			sum = sum.plus(e.measureRef(ctx, ref, from, to))
			r.from = ref.LastPos().Next()
		}
		if !plan.More || r.to.Less(r.from) {
			return sum, context.Cause(ctx)
		}
	}
}

// measureRef downloads rows only if the catalog cannot count them. Unreadable rows expire like any
// others, so they get an upper bound instead of failing the job.
func (e *expiry) measureRef(ctx context.Context, ref *catalog.Ref, from, to segment.Pos) Amount {
	if ref.Kind == catalog.RefLost || ref.Rows == 0 || to.Less(from) {
		return Amount{}
	}
	whole := from.Seq == ref.First && to.Seq == ref.Last
	dense := ref.Rows == uint64(ref.Last-ref.First+1)
	exact := (whole || dense) && !ref.Codec.HasGaps()
	a := Amount{Rows: min(int64(ref.Rows), int64(to.Seq-from.Seq+1)), Bytes: ref.Stored}
	if !exact {
		rows, err := e.countRows(ctx, ref.Stream, from, to)
		a.UpperBound = err != nil
		if err == nil {
			a.Rows = rows
		}
	}
	if !whole {
		a.Bytes = int64(float64(ref.Stored) * float64(a.Rows) / float64(ref.Rows))
	}
	return a
}

func (e *expiry) countRows(ctx context.Context, stream string, from, to segment.Pos) (rows int64, _ error) {
	for _, err := range e.reader.Rows(ctx, stream, from, to) {
		if err != nil {
			return 0, err
		}
		rows++
	}
	return rows, nil
}

// byStream returns the streams with the most expired rows first.
func (e *expiry) byStream() []StreamExpiry {
	e.mu.Lock()
	defer e.mu.Unlock()
	streams := make([]StreamExpiry, 0, len(e.streams))
	for name, amount := range e.streams {
		streams = append(streams, StreamExpiry{name, amount})
	}
	slices.SortFunc(streams, func(a, b StreamExpiry) int {
		return cmp.Or(cmp.Compare(b.Rows, a.Rows), cmp.Compare(a.Stream, b.Stream))
	})
	return streams
}
