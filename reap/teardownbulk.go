package reap

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/strandline/strandline/catalog"
)

const (
	// bulkStreams teardowns in one run are worth sharing transactions.
	bulkStreams = 32
	// bulkRefs is the most dead refs of a stream that takes part.
	bulkRefs = 16
	// bulkGroup streams share a transaction, and so at most a few thousand refs.
	bulkGroup = 250
	// bulkResolves concurrent calls let the catalog commit them together.
	bulkResolves = 8
)

// smallWalk is a journaled teardown whose dead refs all fit one page.
type smallWalk struct {
	page   *catalog.WalkPage
	result *WalkResult
}

// walkTogether takes the steps of walk for many streams at once. A group that fails or whose refs
// changed keeps an empty Outcome, so that its streams are walked singly and report their own errors.
func (w *Walker) walkTogether(ctx context.Context, walks []smallWalk) {
	for group := range slices.Chunk(walks, bulkGroup) {
		var dead, straddling []catalog.Ref
		for _, s := range group {
			if dead = append(dead, s.page.Dead...); s.page.Straddle != nil {
				straddling = append(straddling, *s.page.Straddle)
			}
		}
		if w.cat.ArmWatchers(ctx, slices.Concat(dead, straddling)) != nil {
			continue
		}
		if n, err := w.cat.RetireRefs(ctx, dead); err != nil || n != len(dead) {
			group[0].result.Retired = n // keeps the run's total correct
			continue
		}
		var g errgroup.Group
		g.SetLimit(bulkResolves)
		for _, s := range group {
			g.Go(func() error {
				// A later trim has changed the marker's version, and leaves it due.
				r := s.result
				r.Outcome, r.Retired, r.Err = WalkDone, len(s.page.Dead), w.cat.Resolve(ctx, r.Marker.MarkerRef)
				return nil
			})
		}
		_ = g.Wait() // the errors are in the results
	}
}
