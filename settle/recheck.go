package settle

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/streambatch"
)

// recheckRuns is how many runs one query checks.
const recheckRuns = 500

// recheck stops an announced job whose plan is older than a deadline or a read grace, if its commit would
// be refused. So no copy of a ref is announced later than one read grace after the ref was replaced, or
// appears later than one orphan grace after it. Receipts rely on the first (I17), and the removal of
// tombstones on the second, because a rebuild can choose an uncommitted copy.
func (m *mover) recheck(ctx context.Context, j *job) error {
	if m.Clock().Sub(m.planned) < m.trusted {
		return nil
	}
	var all []*run
	for _, mem := range j.members {
		all = append(all, mem.runs...)
	}
	for runs := range slices.Chunk(all, recheckRuns) {
		requests := make([]catalog.PlanRequest, len(runs))
		for i, r := range runs {
			requests[i] = catalog.PlanRequest{Stream: r.refs[0].Stream, From: r.refs[0].FirstPos(), To: r.refs[len(r.refs)-1].LastPos(), Limit: len(r.refs)}
		}
		plans, err := streambatch.PlanStreams(ctx, m.Catalog, requests)
		if err != nil {
			return err
		}
		for i, r := range runs {
			for _, now := range plans[i].Refs {
				k, found := slices.BinarySearchFunc(r.refs, now, func(a, b catalog.Ref) int { return a.FirstPos().Compare(b.FirstPos()) })
				if !found || !now.Same(&r.refs[k]) {
					return catalog.Conflict("CommitRewrite", "ref unchanged", r.refs[min(k, len(r.refs)-1)].Key, now.Key)
				}
			}
		}
	}
	return nil
}

func (j *job) allowed(ctx context.Context) error {
	if j.allow == nil {
		return nil
	}
	return j.allow(ctx)
}
