package reap

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
)

// headsAtOnce bounds the concurrent head writes of RunAll.
const headsAtOnce = 16

// RunAll is RunOnce for several chains, of which it checks up to concurrency at a time. It
// writes the heads of the chains that condemned slots last, in one passage of the deleter's
// gate, so the gate's cost does not grow with the number of shards. It returns one report and
// one error per marker.
func (t *Trimmer) RunAll(ctx context.Context, markers []catalog.Marker, concurrency int) ([]TrimReport, []error) {
	reports, errs := make([]TrimReport, len(markers)), make([]error, len(markers))
	inParallel(len(markers), concurrency, func(i int) {
		if errs[i] = context.Cause(ctx); errs[i] == nil {
			reports[i], errs[i] = t.check(ctx, markers[i])
		}
	})
	var condemned []int
	for i := range reports {
		if reports[i].Outcome == TrimCondemned {
			condemned = append(condemned, i)
		}
	}
	if len(condemned) == 0 {
		return reports, errs
	}
	refused := t.del.Through(ctx, func(ctx context.Context) error {
		inParallel(len(condemned), headsAtOnce, func(n int) {
			i := condemned[n]
			errs[i] = t.writeHead(ctx, &reports[i])
		})
		return nil
	})
	if refused != nil {
		for _, i := range condemned {
			errs[i] = refused
		}
	}
	return reports, errs
}

func inParallel(n, limit int, do func(i int)) {
	var g errgroup.Group
	g.SetLimit(max(limit, 1))
	for i := range n {
		g.Go(func() error {
			do(i)
			return nil
		})
	}
	_ = g.Wait() // the functions return nil
}
