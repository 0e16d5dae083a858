package serial

import (
	"context"
	"slices"

	"github.com/strandline/strandline/catalog"
	"github.com/strandline/strandline/internal/catalog/column"
	"github.com/strandline/strandline/segment"
)

// runsPerSwap is how many runs are validated and written at a time. A swap copies each ref
// several times, and a pack has a run per stream.
const runsPerSwap = 500

// CommitRewrite replaces refs with those of a new object: all runs, or none.
func (c *Catalog) CommitRewrite(ctx context.Context, r catalog.Rewrite) (catalog.Rewritten, error) {
	if err := catalog.ValidateRewrite(&r); err != nil {
		return catalog.Rewritten{}, err
	}
	return write(ctx, c, "CommitRewrite", func(t tx) (catalog.Rewritten, error) { return t.commitRewrite(&r) })
}

func (t tx) commitRewrite(r *catalog.Rewrite) (out catalog.Rewritten, err error) {
	if err := t.CheckKinds("CommitRewrite"); err != nil {
		return out, err
	}
	intent, err := t.Intent(r.Key)
	if err != nil {
		return out, err
	}
	// A ref that names the key shows that this is a retry. Commits are atomic, so one ref is
	// enough; a trim may have deleted the others.
	earlier, err := t.allObjectRefs(r.Key)
	if err != nil {
		return out, err
	}
	if len(earlier) > 0 {
		return catalog.Rewritten{Committed: catalog.PlainRefs(earlier), Already: true}, t.settleIntent(intent, r, true)
	}
	if err := t.guards.CheckCommitIntent("CommitRewrite", intent, r.Key, r.Nonce); err != nil {
		return out, err
	}
	out, sources, err := t.swapRuns(r.Runs)
	if err != nil {
		return catalog.Rewritten{}, err
	}
	if err := t.releaseSources(sources); err != nil {
		return out, err
	}
	// The follow-up tasks are armed in this transaction, because no scan looks for missed ones.
	if err := t.armTailFills(out.Committed, r.Next.TailTarget); err != nil {
		return out, err
	}
	if err := t.armPackMerge(out.Committed, r.Next.PackFan); err != nil {
		return out, err
	}
	return out, t.settleIntent(intent, r, !out.Nothing)
}

// settleIntent deletes or updates the job's intent. named means that a ref names its object.
func (t tx) settleIntent(intent *catalog.Intent, r *catalog.Rewrite, named bool) error {
	switch left, done := catalog.SettleIntent(intent, r, named); {
	case done:
		return t.DeleteIntent(r.Key)
	case left != nil:
		return t.PutIntent(left)
	}
	return nil
}

// swapRuns applies the runs in groups. They share no ref, so one group cannot affect the validation
// of another, and a conflict in any of them rolls the transaction back. sources has one deleted ref
// per object that lost any.
func (t tx) swapRuns(runs []catalog.Run) (out catalog.Rewritten, sources []catalog.Ref, err error) {
	seen := map[string]bool{}
	for group := range slices.Chunk(runs, runsPerSwap) {
		swaps, err := t.planSwaps(group)
		if err != nil {
			return out, nil, err
		}
		done, deleted, inserted := catalog.SwapRefs(swaps)
		if err := t.DeleteRefs(deleted); err != nil {
			return out, nil, err
		}
		if err := t.InsertRefs(inserted); err != nil {
			return out, nil, err
		}
		if out.Committed == nil && !done.Nothing {
			out.Committed = make([]catalog.Ref, 0, len(runs))
		}
		out.Committed = append(out.Committed, done.Committed...)
		out.Retired += done.Retired
		for i := range deleted {
			if !seen[deleted[i].Key] {
				seen[deleted[i].Key] = true
				sources = append(sources, deleted[i])
			}
		}
	}
	out.Nothing = len(out.Committed) == 0
	return out, sources, nil
}

// planSwaps validates runs against the stored refs.
func (t tx) planSwaps(runs []catalog.Run) ([]catalog.Swap, error) {
	var expected []catalog.Ref
	for i := range runs {
		expected = append(expected, runs[i].Expect...)
	}
	stored, err := t.StoredRefs(expected)
	if err != nil {
		return nil, err
	}
	live, found, err := t.LiveFroms(runs)
	if err != nil {
		return nil, err
	}
	return t.guards.PlanSwaps(&catalog.Rewrite{Runs: runs}, live, found, stored.At)
}

// releaseSources arms the reap-checks of the objects that a rewrite has taken refs from.
func (t tx) releaseSources(sources []catalog.Ref) error {
	if len(sources) == 0 {
		return nil
	}
	if err := t.ForgetObjects(sources); err != nil {
		return err
	}
	return t.armReapChecks(t.guards.WatchersOfSources(sources))
}

// armTailFills arms the tail-fills of the stream objects directly before the committed refs.
func (t tx) armTailFills(committed []catalog.Ref, target int64) error {
	if target <= 0 {
		return nil
	}
	var followers []catalog.Ref
	for i := range committed {
		if r := &committed[i]; r.Kind == catalog.RefStream && r.PrevLast != (segment.Pos{}) {
			followers = append(followers, *r)
		}
	}
	if len(followers) == 0 {
		return nil
	}
	tails, err := t.RefsBefore(followers)
	if err != nil {
		return err
	}
	return t.ArmAll(catalog.DutyTailFill, catalog.TailsDue(followers, tails, target), 0)
}

// armPackMerge arms the pack-merge of a committed pack's generation once that has fan packs.
func (t tx) armPackMerge(committed []catalog.Ref, fan int) error {
	pack := column.One(committed) // all refs of a commit name one object
	if fan <= 0 || pack == nil || pack.Kind != catalog.RefPack {
		return nil
	}
	keys, err := t.Packs(pack.Chain, pack.Generation, fan)
	if err != nil {
		return err
	}
	if len(keys) < fan {
		return nil
	}
	return t.arm(catalog.DutyPackMerge, catalog.PackMergeID(pack.Chain, pack.Generation), "", 0)
}
