package reap

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
)

const (
	// bulkStreams teardowns in one run are worth sharing transactions.
	bulkStreams = 32
	// bulkRefs is the most dead refs of a stream that takes part.
	bulkRefs = 16
	// bulkGroup streams share a transaction, and so at most a few thousand refs.
	bulkGroup = 250
)

// smallWalk is a journaled teardown whose dead refs all fit one page.
type smallWalk struct {
	page   *catalog.WalkPage
	result *WalkResult
}

// pagesTogether reads the first pages of many teardowns at once, by marker ID. The caller reads
// the missing ones singly, so that each stream reports its own error.
func (w *Walker) pagesTogether(ctx context.Context, markers []catalog.Marker) map[string]catalog.WalkPage {
	if len(markers) < bulkStreams {
		return nil
	}
	var ids []int64
	for i := range markers {
		if id, err := catalog.ParseStreamID(markers[i].ID); err == nil {
			ids = append(ids, id)
		}
	}
	pages, _ := w.cat.WalkStreams(ctx, ids, bulkRefs)
	byMarker := make(map[string]catalog.WalkPage, len(pages))
	for id, page := range pages {
		byMarker[catalog.StreamID(id)] = page
	}
	return byMarker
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
		markers := make([]catalog.MarkerRef, len(group))
		for i, s := range group {
			markers[i] = s.result.Marker.MarkerRef
		}
		// A later trim has changed the marker's version, and leaves it due.
		err := w.cat.ResolveTeardowns(ctx, markers)
		for _, s := range group {
			s.result.Outcome, s.result.Retired, s.result.Err = WalkDone, len(s.page.Dead), err
		}
	}
}
