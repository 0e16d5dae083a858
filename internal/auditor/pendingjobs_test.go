package auditor

import (
	"context"
	"slices"
	"testing"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/segment"
)

// teardownBacklog is a catalog in which every stream awaits its teardown.
type teardownBacklog struct {
	catalog.Catalog
	queries map[catalog.Duty]int
}

func (c teardownBacklog) Marker(_ context.Context, d catalog.Duty, _ string) (catalog.Marker, error) {
	c.queries[d]++
	if d != catalog.DutyTeardown {
		return catalog.Marker{}, catalog.ErrNotFound
	}
	return catalog.Marker{}, nil
}

func TestScanMakesNoQueryPerDeadRef(t *testing.T) {
	const pages = 3
	cat := teardownBacklog{queries: map[catalog.Duty]int{}}
	a, jobs := &Auditor{Deps: Deps{Catalog: cat}}, pendingJobs{}
	dead := slices.Repeat([]catalog.LiveRef{{LiveFrom: segment.Pos{Epoch: 1, Seq: 1}}}, scanPage)
	for range pages {
		if err := a.retireLeftovers(t.Context(), dead, jobs); err != nil {
			t.Fatal(err)
		}
	}
	if cat.queries[catalog.DutyTeardown] != 1 || cat.queries[catalog.DutyReclaim] != pages {
		t.Errorf("got the queries %v, want one for the pending teardown and one per page for the absent reclaim", cat.queries)
	}
}
